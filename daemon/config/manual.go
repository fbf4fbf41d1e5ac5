package config

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"
)

// WriteManual writes weedd.toml(5), the manual page of all keys, in man(7) macros.
func WriteManual(w io.Writer, day time.Time) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, ".TH WEEDD.TOML 5 %s weedd weedd\n", day.Format(time.DateOnly))
	b.WriteString(`.SH NAME
weedd.toml \- configuration of weedd
.SH SYNOPSIS
.I ` + roff(DefaultPath) + `
.SH DESCRIPTION
This TOML file sets a node's roles and settings.
.BR weedd\-run (1)
reads the file named by
.BR \-\-config ,
or else by
.RB $ ` + PathVariable + `,
or else the path above. Unknown keys and invalid values are errors.
.B weedd config check
reports the first syntax error, or else all errors in one run,
.B weedd config show
prints the values in effect and where each comes from, and
.B weedd config default
prints a file to start from.
.PP
Sizes and durations have units, as in "512MiB", "30 GB", "10s", "1h30m" and "7 days". GB and G are
powers of 1000; GiB is a power of 1024. Paths are used literally: neither ~ nor $HOME is expanded.
.PP
Keys marked (live) change without a restart: edit the file, then
.BR "systemctl reload weedd" ,
or send SIGHUP to the process.
`)
	for _, sec := range sections {
		if sec.name == "" {
			b.WriteString(".SH TOP\\-LEVEL KEYS\n")
		} else {
			fmt.Fprintf(&b, ".SH [%s]\n%s\n", roff(sec.name), roff(sec.doc))
		}
		for _, k := range keys {
			if k.section() == sec.name {
				k.writeManual(&b)
			}
		}
	}
	b.WriteString(`.SH ENVIRONMENT
Every key can be overridden by a variable named after its section and key, such as
.B ` + envPrefix + `MASTER_HTTP
for
.B http
in [master]. In variables, list items are separated by commas, and a disk is written as path:type:max:index.
If no file is named and the default one does not exist,
.B ` + rolesVariable + `
lets the variables configure the node alone.
.TP
.B ` + secretVariable + `
The secret of
.B access_key
in [s3], instead of a file.
.TP
.B CREDENTIALS_DIRECTORY
Set by systemd. The files cluster.key, jwt-write.key, jwt-read.key, s3-secret.key and s3-encryption.key in this directory are used instead of
.BR cluster_key ,
of
.BR write_key " and " read_key
in [access], and of
.BR secret_key_file " and " encryption_key
in [s3].
.SH EXAMPLE
One of three nodes that have both roles:
.PP
.EX
roles = ["master", "volume"]
address = "192.168.100.117"
cluster_key = "/etc/weedd/cluster.key"

[gossip]
join = ["192.168.100.117", "192.168.100.172", "192.168.100.2"]

[master]
expect = 3
default_replication = "001"

[[volume.disks]]
path = "/srv/disk1"
.EE
.SH SEE ALSO
.BR weedd (1),
.BR weedd\-config (1),
.BR systemd.exec (5)
`)
	_, err := w.Write(b.Bytes())
	return err
}

// writeManual writes the entry of k in the man page. A key without doc is explained by the entry before it.
func (k key) writeManual(b *bytes.Buffer) {
	fmt.Fprintf(b, ".TP\n.B %s\n", roff(k.short()))
	if k.doc != "" {
		b.WriteString(roff(k.doc) + "\n")
	}
	var facts []string
	switch {
	case k.name == disksKey:
		facts = append(facts, "Keys: "+strings.Join(diskKeys, ", ")+".")
	case k.sample != "":
		facts = append(facts, "Example: "+k.sample+".")
	default:
		facts = append(facts, "Default: "+k.example()+".")
	}
	if k.live {
		facts = append(facts, "(live)")
	}
	fmt.Fprintf(b, ".br\n%s\n", roff(strings.Join(facts, " ")))
}

// roff escapes text for man pages. A backslash starts an escape anywhere, a dot or an
// apostrophe starts a request at the beginning of a line, and a plain hyphen is not a
// minus.
func roff(s string) string {
	s = strings.NewReplacer(`\`, `\e`, `-`, `\-`).Replace(s)
	lines := strings.Split(s, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			lines[i] = `\&` + l
		}
	}
	return strings.Join(lines, "\n")
}
