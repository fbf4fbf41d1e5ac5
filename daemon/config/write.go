package config

import (
	"bytes"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/channel"
	"weedd/volume"
)

// Write prints the configuration as a file. Values other than defaults get a remark that
// says where they come from.
func (l Loaded) Write(w io.Writer) error {
	var b bytes.Buffer
	for _, sec := range sections {
		isUnused := sec.name == s3Section && !l.HasS3() || sec.name == "alerts" && !l.Alerts.IsOn() && l.Alerts.Name == ""
		if sec.role != 0 && !l.Has(sec.role) || isUnused {
			continue
		}
		if sec.name != "" {
			fmt.Fprintf(&b, "\n[%s]\n", sec.name)
		}
		for _, k := range keys {
			if k.section() == sec.name {
				l.writeKey(&b, k)
			}
		}
	}
	_, err := w.Write(b.Bytes())
	return err
}

// adapts reports whether k is not set, and weedd adapts its default to the disks or to the store.
func (c Config) adapts(k key) bool {
	return k.name == "s3.trash_for" && !c.S3.TrashForSet && c.S3.TrashFor == DefaultTrashFor ||
		k.name == "s3.garbage_after" && !c.S3.GarbageAfterSet && c.S3.GarbageAfter == defaultGarbageAfter ||
		k.name == "master.garbage_threshold" && !c.Master.HasGarbageThreshold() ||
		k.name == "volume.scrub" && !c.Volume.HasScrub() || k.name == "volume.repair_rate" && !c.Volume.HasRepairRate()
}

// writeKey prints the line of one key, or a table for each disk.
func (l Loaded) writeKey(b *bytes.Buffer, k key) {
	if k.name == "access.s3_only" && !l.Access.S3Only && !l.Access.S3OnlySet { // false is not the same as unset
		return
	}
	if k.name == secretFileKey && l.S3.SecretKey != "" {
		b.WriteString("# The secret is in a variable, and is not shown.\n")
		return
	}
	remark := ""
	if from, ok := l.origins[k.name]; ok {
		remark = "  # " + from
	}
	if l.adapts(k) { // a line would fix the value
		b.WriteString("#")
	}
	disks, ok := k.value(l.Config).([]Disk)
	if !ok {
		fmt.Fprintf(b, "%s = %s%s\n", k.short(), literalOf(k.value(l.Config)), remark)
		return
	}
	for _, d := range disks {
		fmt.Fprintf(b, "\n[[%s]]%s\npath = %s\ntype = %s\nmax = %d\n", k.name, remark, quote(d.Path), quote(typeName(d.Type)), d.Max)
		if d.Index != "" {
			fmt.Fprintf(b, "index = %s\n", quote(d.Index))
		}
	}
}

// WriteDefault prints a file that explains every key and shows its default. Keys at their
// default are commented out, so that a later version may change it.
func WriteDefault(w io.Writer) error {
	var b bytes.Buffer
	b.WriteString(`# Configuration of weedd, read by: weedd run --config FILE
#
# A commented-out key shows its default or an example; remove the # to set it.
# An environment variable overrides any key: WEEDD_MASTER_HTTP sets http in
# [master]. In variables, separate list items with commas. "weedd config check"
# reports the errors in a file, and "weedd config show" prints the values in effect.
# Keys marked (live) change without a restart: edit the file, then send SIGHUP.
`)
	for _, sec := range sections {
		if sec.name == s3Section { // the header alone would turn it on
			fmt.Fprintf(&b, "\n%s#[%s]\n", comment(sec.doc), sec.name)
		} else if sec.name != "" {
			fmt.Fprintf(&b, "\n%s[%s]\n", comment(sec.doc), sec.name)
		}
		for _, k := range keys {
			if k.section() == sec.name {
				b.WriteString(k.defaultLines(sec.live))
			}
		}
	}
	_, err := w.Write(b.Bytes())
	return err
}

// defaultLines returns the part of the default file for k: its explanation, and its line, which is commented
// out unless the key is required.
func (k key) defaultLines(sectionIsLive bool) string {
	doc := k.doc
	if k.live && !sectionIsLive {
		doc += " (live)"
	}
	s := comment(doc)
	if s != "" && k.section() == "" || k.name == disksKey {
		s = "\n" + s
	}
	switch {
	case k.name == disksKey:
		return s + "#[[" + disksKey + "]]\n#path = \"/srv/weedd\"\n#type = \"hdd\"\n#max = 0\n#index = \"\"\n"
	case k.required:
		return s + k.short() + " = " + k.sample + "\n"
	}
	return s + "#" + k.short() + " = " + k.example() + "\n"
}

func comment(text string) string {
	if text == "" {
		return ""
	}
	return "# " + strings.ReplaceAll(text, "\n", "\n# ") + "\n"
}

// example returns a useful value for the key, in TOML.
func (k key) example() string {
	if k.sample != "" {
		return k.sample
	}
	return literalOf(k.value(Default()))
}

// literalOf returns a value of any key in TOML.
func literalOf(v any) string {
	switch v := v.(type) {
	case bool, int, Share:
		return fmt.Sprint(v)
	case time.Duration:
		return quote(duration(v))
	case Listen, GRPC:
		if port, err := strconv.Atoi(fmt.Sprint(v)); err == nil {
			return strconv.Itoa(port)
		}
	case netip.Addr:
		if !v.IsValid() {
			return quote("")
		}
	case cluster.Role:
		return list(strings.FieldsFunc(v.String(), func(r rune) bool { return r == '+' }))
	case []string:
		return list(v)
	case []Disk:
		words := make([]string, len(v))
		for i, d := range v {
			words[i] = d.String()
		}
		return list(words)
	case []channel.Address:
		words := make([]string, len(v))
		for i, address := range v {
			words[i] = address.String()
		}
		return list(words)
	case []Issuer:
		return formatIssuers(v)
	}
	return quote(fmt.Sprint(v))
}

func list(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = quote(w)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

// quote writes a TOML basic string. TOML does not have Go's escapes \x, \a and \v.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r < ' ' || r == 0x7f:
			fmt.Fprintf(&b, `\u%04X`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// duration formats d without the trailing zeros of Duration.String: 10m, not 10m0s.
func duration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

func typeName(t volume.DiskType) string {
	if t == "" {
		return "hdd"
	}
	return string(t)
}
