package config

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/channel"
	"weedd/volume"
)

// onHost returns a host with the given addresses and a few files and host names.
func onHost(addresses ...string) Loader {
	files := fstest.MapFS{
		"k": {Mode: 0o600}, "$HOME": {Mode: fs.ModeDir | 0o700}, "v": {Mode: 0o600}, "open": {Mode: 0o644}, "dir": {Mode: fs.ModeDir | 0o700},
		"etc/weedd/cluster.key": {Mode: 0o640}, "creds/cluster.key": {Mode: 0o400},
		"etc/weedd/ca.pem": {Mode: 0o644}, "etc/weedd/node.pem": {Mode: 0o644}, "etc/weedd/node.key": {Mode: 0o600},
		"etc/weedd/grpc-ca.pem": {Mode: 0o644}, "etc/weedd/grpc.pem": {Mode: 0o644}, "etc/weedd/grpc.key": {Mode: 0o600}, "etc/weedd/public.pem": {Mode: 0o644}, "etc/weedd/public.key": {Mode: 0o600}, "etc/weedd/jwt-write.key": {Mode: 0o600}, "etc/weedd/jwt-read.key": {Mode: 0o600},
		"creds/jwt-read.key": {Mode: 0o400}, "creds/s3-encryption.key": {Mode: 0o400}, "etc/weedd/s3-secret.key": {Mode: 0o600},
		"etc/weedd/tls/cert.pem": {Mode: 0o644}, "etc/weedd/tls/key.pem": {Mode: 0o600}, "etc/weedd/clients.pem": {Mode: 0o644},
		"etc/weedd/alerts.url": {Mode: 0o640}, "etc/weedd/heartbeat.url": {Mode: 0o640},
	}
	return Loader{
		Interfaces: func() (out []netip.Addr, err error) {
			for _, a := range addresses {
				out = append(out, netip.MustParseAddr(a))
			}
			return out, nil
		},
		Stat: func(path string) (fs.FileInfo, error) { return files.Stat(strings.TrimPrefix(path, "/")) },
		Lookup: func(name string) ([]netip.Addr, error) {
			ip, ok := map[string]string{"node1": "::ffff:192.168.100.117", "node2": "192.168.100.172", "debian": "127.0.1.1"}[name]
			if !ok {
				return nil, errors.New("no such host")
			}
			return []netip.Addr{netip.MustParseAddr(ip)}, nil
		},
	}
}

// A megabyte of disks is read quickly, because they are not all compared with one
// another.
func TestADiskAmongManyIsComplainedAboutOnce(t *testing.T) {
	t.Parallel()
	const disks = 5000
	text := twoRoles + "[master]\n[volume]\n" + strings.Repeat("[[volume.disks]]\npath = \"/a\"\n", disks)
	_, err := onHost().Parse("weedd.toml", []byte(text))
	if want := fmt.Sprintf("\nand %d more errors", disks-1-maxComplaints); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("want %q: %.500v", want, err)
	}
}

const twoRoles = "roles = [\"master\", \"volume\"]\naddress = \"127.0.0.1\"\n" // lines 1 and 2

func TestBadConfigurationsAreRefusedWithEveryComplaint(t *testing.T) {
	t.Parallel()
	const both = twoRoles + "[master]\n[volume]\n" // lines 3 and 4
	for name, tc := range map[string]struct {
		text string
		env  []string
		want []string
	}{
		"an unknown key is named, with the nearest one": {
			text: twoRoles + "[volume]\n[master]\nhtpp = 9333\n",
			want: []string{"weedd.toml:5: master.htpp: unknown key; did you mean master.http?"},
		},
		"a key in the wrong section is shown its own": {
			text: "repair_after = \"1m\"\n" + both,
			want: []string{"weedd.toml:1: repair_after: unknown key; did you mean master.repair_after?"},
		},
		"a mistyped key in the wrong section is shown its own": {
			text: "repair_afer = \"1m\"\n" + both + "expct = 3\n",
			want: []string{"weedd.toml:1: repair_afer: unknown key; did you mean master.repair_after?", "weedd.toml:6: volume.expct: unknown key; did you mean master.expect?"},
		},
		"a key that is in several other sections is shown all": {
			text: "http = 80\n" + both,
			want: []string{"weedd.toml:1: http: unknown key; did you mean master.http or volume.http or s3.http?"},
		},
		"a secret in the file is sent to a file of its own": {
			text: both + "[s3]\nsecret_key = \"s3c\"\naccess_key = \"app\"\n",
			want: []string{
				"weedd.toml:6: s3.secret_key: unknown key; did you mean s3.secret_key_file?",
				"weedd.toml:6: s3.secret_key_file: names no file; put the secret in a file, and give the file's absolute path",
			},
		},
		"a key in capitals is unknown": {
			text: both + "HTTP = 80\n",
			want: []string{"weedd.toml:5: volume.HTTP: unknown key; did you mean volume.http?"},
		},
		"the gRPC port is not taken for the internal one": {
			text: "grpc_port = 19333\n" + both + "port_grpc = 18080\n",
			want: []string{"weedd.toml:1: grpc_port: unknown key; did you mean master.grpc or volume.grpc?", "weedd.toml:6: volume.port_grpc: unknown key; did you mean volume.grpc?"},
		},
		"a word of SeaweedFS is translated": {
			text: "mdir = \"/m\"\n" + both + "[gossip]\npeers = \"a\"\n",
			want: []string{"weedd.toml:1: mdir: unknown key; did you mean data?", "weedd.toml:7: gossip.peers: unknown key; did you mean gossip.join?"},
		},
		"a key like no other is sent to the list of keys": {
			text: "xyzzy_plugh = 1\n" + both,
			want: []string{"weedd.toml:1: xyzzy_plugh: unknown key; `weedd config default` shows all keys"},
		},
		"an unknown section is complained about once": {
			text: both + "[mastr]\nhttp = 1\nexpect = 3\n",
			want: []string{"weedd.toml:5: mastr: unknown section; did you mean master?"},
		},
		"a section like no other is shown all": {
			text: both + "[filer]\n",
			want: []string{"weedd.toml:5: filer: unknown section; the sections are log, internal, gossip, pki, tls, grpc, access, master, volume, limits, alerts, s3"},
		},
		"a key twice": {
			text: both + "http = 1\nhttp = 2\n",
			want: []string{"weedd.toml:6: volume.http: given twice, first on line 5; remove one"},
		},
		"a section twice": {
			text: both + "[master]\nexpect = 1\n",
			want: []string{"weedd.toml:5: master: given twice, first on line 3; remove one"},
		},
		"a section by dots and by header": {
			text: "log.level = \"warn\"\n" + both + "[log]\nformat = \"json\"\n",
			want: []string{"weedd.toml:6: log: given twice, first on line 1; remove one"},
		},
		"wrong types": {
			text: twoRoles + "insecure = \"no\"\ndata = 5\n[master]\nhttp = true\nexpect = \"3\"\nvolume_size_limit = 30\ndefault_replication = 1\nrepair_after = 1.5\n[volume]\nhttp = 80.5\ndisks = [5]\n[gossip]\njoin = \"a\"\nport = 1979-05-27\n[log]\nlevel = [\"info\"]\n",
			want: []string{
				`weedd.toml:4: data: 5 is not a string; write it in quotes, as in "/var/lib/weedd"`,
				`weedd.toml:6: master.http: true is not a port; ports are numbers from 1 to 65535`,
				`weedd.toml:8: master.volume_size_limit: 30 has no unit; sizes need one, as in "30MiB"`,
				`weedd.toml:9: master.default_replication: 1 is not a replication code; write "000" for one copy, "001" for two on two hosts, "002" for three`,
				`weedd.toml:10: master.repair_after: 1.5 has no unit; durations need one, as in "1.5s", "1.5h" or "1.5d"`,
				`weedd.toml:12: volume.http: 80.5 is not a port; ports are numbers from 1 to 65535`,
				`weedd.toml:13: volume.disks: each disk is a table; write [[volume.disks]] and below it path = "/srv/weedd"`,
				`weedd.toml:16: gossip.port: 1979-05-27 is not a port; ports are numbers from 1 to 65535`,
				`weedd.toml:18: log.level: is a list; write one value without brackets, as in "info"`,
			},
		},
		"durations and sizes without sense": {
			text: both + "[limits]\nhold = 5\nstop = \"5\"\nfile_size = \"1 parsec\"\nheld_bytes = \"-1MB\"\nin_flight = \"1MB\"\n",
			want: []string{
				`weedd.toml:6: limits.hold: 5 has no unit; durations need one, as in "5s", "5h" or "5d"`,
				`weedd.toml:7: limits.stop: "5" has no unit; durations need one, as in "5s", "5h" or "5d"`,
				`weedd.toml:8: limits.file_size: "1 parsec" has an unknown unit; sizes end in B, KB, MB, GB, TB (powers of 1000) or KiB, MiB, GiB, TiB (powers of 1024)`,
				`weedd.toml:9: limits.held_bytes: "-1MB" is out of range; a size must be between 0B and 1048576TiB`,
				`weedd.toml:10: limits.in_flight: 1MB is too small for one upload of limits.file_size (256MiB); make it at least as large, or 0B for no limit`,
			},
		},
		"values out of range": {
			text: twoRoles + "[master]\nvolume_size_limit = \"64GiB\"\nexpect = 2\nrepair_after = \"1ns\"\nwritable_volumes = 0\ngarbage_threshold = 1.5\n[volume]\n[internal]\nport = 65536\n[gossip]\nport = 0\n",
			want: []string{
				"weedd.toml:4: master.volume_size_limit: 64GiB is out of range; it must be from 1MiB to 32767MiB",
				"weedd.toml:5: master.expect: 2 masters tolerate no more failures than 1; write an odd number",
				"weedd.toml:6: master.repair_after: 1ns is out of range; it must be from 1s to 720h",
				"weedd.toml:7: master.writable_volumes: 0 is out of range; it must be from 1 to 1000",
				"weedd.toml:8: master.garbage_threshold: 1.5 is out of range; it must be from 0 to 1",
				"weedd.toml:11: internal.port: 65536 is not a port; ports are numbers from 1 to 65535",
				"weedd.toml:13: gossip.port: 0 would pick a random port, where nobody could find the node; write a number from 1 to 65535",
			},
		},
		"a word that is none of the choices": {
			text: both + "sync = \"goup\"\nread_mode = \"x\"\n[log]\nlevel = \"inof\"\n",
			want: []string{
				`weedd.toml:5: volume.sync: "goup" is not one of group, os; did you mean group?`,
				`weedd.toml:6: volume.read_mode: "x" is not one of proxy, redirect, local`,
				`weedd.toml:8: log.level: "inof" is not one of debug, info, warn, error; did you mean info?`,
			},
		},
		"two ports in the file are one": {
			text: twoRoles + "[master]\nhttp = 9000\n[volume]\nhttp = 9000\n",
			want: []string{"weedd.toml:6: volume.http: port 9000 is also used by master.http (line 4); give each its own port"},
		},
		"a port is the default of another": {
			text: twoRoles + "[master]\nhttp = 7946\n[volume]\n[internal]\nport = 8080\n",
			want: []string{
				"weedd.toml:4: master.http: port 7946 is also used by gossip.port (default); give each its own port",
				"weedd.toml:7: internal.port: port 8080 is also used by volume.http (default); give each its own port",
			},
		},
		"a clash made by the environment": {
			text: both, env: []string{"WEEDD_VOLUME_HTTP=9333"},
			want: []string{"WEEDD_VOLUME_HTTP: volume.http: port 9333 is also used by master.http (default); give each its own port"},
		},
		"an address of another host": {
			text: "roles = [\"volume\"]\naddress = \"10.9.9.9\"\ncluster_key = \"/k\"\n[volume]\nhttp = \"10.9.9.8:80\"\n",
			want: []string{
				"weedd.toml:2: address: 10.9.9.9 is not an address of this host; it has 192.168.100.117",
				"weedd.toml:5: volume.http: 10.9.9.8 is not an address of this host; it has 192.168.100.117",
			},
		},
		"an address that is none": {
			text: "roles = [\"volume\"]\naddress = \"node1:80\"\ncluster_key = \"/k\"\n[volume]\nhttp = \"node2:80\"\n",
			want: []string{
				`weedd.toml:2: address: "node1:80" includes a port, but ports have their own keys; write "node1"`,
				`weedd.toml:5: volume.http: "node2" resolves to 192.168.100.172, which is not an address of this host; it has 192.168.100.117`,
			},
		},
		"every address is no address": {
			text: "roles = [\"volume\"]\naddress = \"0.0.0.0\"\ncluster_key = \"/k\"\n[volume]\n",
			want: []string{"weedd.toml:2: address: 0.0.0.0 is a wildcard address; write the address at which other nodes reach this node"},
		},
		"a role without its section": {
			text: twoRoles + "[master]\n",
			want: []string{"weedd.toml:1: roles: the role needs a section [volume]; add one, even if it is empty"},
		},
		"a section without its role": {
			text: "address = \"127.0.0.1\"\nroles = [\"master\"]\n[master]\n[volume]\n",
			want: []string{`weedd.toml:4: volume: this node does not have that role; add "volume" to roles (line 2) or remove the section`},
		},
		"a variable for a role that the node has not": {
			text: "address = \"127.0.0.1\"\nroles = [\"master\"]\n[master]\n", env: []string{"WEEDD_VOLUME_SYNC=os"},
			want: []string{`WEEDD_VOLUME_SYNC: volume: this node does not have that role; add "volume" to roles (line 2) or remove the section`},
		},
		"no roles": {
			text: "address = \"127.0.0.1\"\n[master]\n",
			want: []string{`weedd.toml: roles: missing; write roles = ["master", "volume"], or one of them`},
		},
		"empty roles": {
			text: "address = \"127.0.0.1\"\nroles = []\n",
			want: []string{"weedd.toml:2: roles: is empty; the roles are master and volume"},
		},
		"a role that does not exist, and a clash in the sections that do": {
			text: "roles = [\"maser\", \"filer\"]\naddress = \"127.0.0.1\"\n[master]\nhttp = 8080\n[volume]\n",
			want: []string{
				`weedd.toml:1: roles: unknown role "maser"; did you mean master?`,
				"weedd.toml:4: master.http: port 8080 is also used by volume.http (default); give each its own port",
			},
		},
		"no key on a network address": {
			text: "roles = [\"master\"]\n[master]\n",
			want: []string{"weedd.toml: cluster_key: missing; without it anyone could use the internal ports (9332, 7946) on 192.168.100.117: name a key file, or write insecure = true"},
		},
		"a key and insecure": {
			text: "roles = [\"master\"]\ninsecure = true\ncluster_key = \"/k\"\n[master]\n",
			want: []string{"weedd.toml:2: insecure: contradicts cluster_key (/k); remove one of them"},
		},
		"key files that are of no use": {
			text: "roles = [\"master\"]\ncluster_key = \"/nowhere\"\n[master]\n[pki]\nca = \"/dir\"\ncert = \"/open\"\nkey = \"/open\"\n",
			want: []string{
				"weedd.toml:2: cluster_key: /nowhere: file does not exist; create it with `(umask 077; head -c 32 /dev/urandom | base64 > /nowhere)` and copy it to every node",
				"weedd.toml:5: pki.ca: /dir is a directory; name the file",
				"weedd.toml:7: pki.key: /open has mode 0644, which gives other users access; run `chmod 600 /open`",
			},
		},
		"keys of encryption that others can read": {
			text: both + "[s3]\nencryption_key = \"/open\"\n",
			want: []string{"weedd.toml:6: s3.encryption_key: /open has mode 0644, which gives other users access; run `chmod 640 /open`"},
		},
		"a key of encryption in place of its file": {
			text: both + "[s3]\nencryption_key = \"/1L0cZ8mT3vY6xR9bN2dF5hJ8kM1pS4uW7yA0cE3gIk=\"\n",
			want: []string{"weedd.toml:6: s3.encryption_key: " + secretItself},
		},
		"public ports open to nobody in particular": {
			text: both + "[tls]\nkey = \"/open\"\n[access]\nwrite_key = \"/open\"\nallow = [\"10.0.0.0/33\", \"::1\"]\nadmin = [\"host\"]\nread_life = \"-1s\"\nmonitor = [\"x\"]\nnames = [\"http://a.example\", \".b.example\"]\n",
			want: []string{
				`weedd.toml:5: tls: needs both cert and key, or neither`,
				"weedd.toml:6: tls.key: /open has mode 0644, which gives other users access; run `chmod 600 /open`",
				"weedd.toml:8: access.write_key: /open has mode 0644, which gives other users access; run `chmod 600 /open`",
				`weedd.toml:9: access.allow: "10.0.0.0/33" is neither an address nor a network such as 192.168.0.0/16`,
				`weedd.toml:10: access.admin: "host" is neither an address nor a network such as 192.168.0.0/16`,
				`weedd.toml:11: access.read_life: -1s is out of range; it must be from 0s to 8760h`,
				`weedd.toml:12: access.monitor: "x" is neither an address nor a network such as 192.168.0.0/16`,
				`weedd.toml:13: access.names: "http://a.example" is not a host name; write it without scheme and port, as in weedd.example.org`,
			},
		},
		"a part of a PKI": {
			text: both + "[pki]\ncert = \"/open\"\n",
			want: []string{"weedd.toml:5: pki: needs all of ca, cert and key, or none of them"},
		},
		"relative paths on a network address": {
			text: "roles = [\"volume\"]\ncluster_key = \"k\"\ndata = \"data\"\n[volume]\n[[volume.disks]]\npath = \"/a\"\n[[volume.disks]]\npath = \"b\"\n",
			want: []string{
				`weedd.toml:2: cluster_key: "k" is a relative path; write an absolute one (only nodes on 127.0.0.1 may use relative paths)`,
				`weedd.toml:3: data: "data" is a relative path; write an absolute one (only nodes on 127.0.0.1 may use relative paths)`,
				`weedd.toml:7: volume.disks[1]: "b" is a relative path; write an absolute one (only nodes on 127.0.0.1 may use relative paths)`,
			},
		},
		"disks that are wrong": {
			text: both + "[[volume.disks]]\ntyp = \"ssd\"\n[[volume.disks]]\npath = \"/a/b\"\nmax = \"many\"\ntype = \"S S D\"\npath = \"/c\"\n[[volume.disks]]\npath = 5\nmax = -1\n",
			want: []string{
				"weedd.toml:5: volume.disks: this disk has no path; write path = \"/srv/weedd\"",
				"weedd.toml:6: volume.disks.typ: unknown key; did you mean type?",
				"weedd.toml:9: volume.disks.max: \"many\" is not a number of volumes; write a whole number, or 0 for as many as fit",
				"weedd.toml:10: volume.disks.type: \"S S D\" is not a disk type; write hdd, ssd or a name of your choice",
				"weedd.toml:11: volume.disks.path: given twice, first on line 8; every disk begins with its own [[volume.disks]]",
				"weedd.toml:13: volume.disks.path: 5 is not a string; write it in quotes",
				"weedd.toml:14: volume.disks.max: -1 is not a number of volumes; write a whole number, or 0 for as many as fit",
			},
		},
		"disks that share a directory": {
			text: both + "[[volume.disks]]\npath = \"/a/\"\n[[volume.disks]]\npath = \"/a\"\n[[volume.disks]]\npath = \"/a/b\"\n[[volume.disks]]\npath = \"/ab\"\n",
			want: []string{
				"weedd.toml:7: volume.disks[1]: /a is also the path of volume.disks[0]; each disk needs its own directory",
				"weedd.toml:9: volume.disks[2]: /a/b and /a (volume.disks[0]) are nested; each disk needs its own directory",
			},
		},
		"folders of indexes": {
			text: both + "[[volume.disks]]\npath = \"/a\"\nindex = \"/dir\"\n[[volume.disks]]\npath = \"/b\"\nindex = \"/dir/\"\n" +
				"[[volume.disks]]\npath = \"/c\"\nindex = \"/gone\"\n[[volume.disks]]\npath = \"/d\"\nindex = \"/k\"\n[[volume.disks]]\npath = \"/dir\"\nindex = \"/dir/\"\n[[volume.disks]]\npath = \"/f\"\nindex = 5\n",
			want: []string{
				"weedd.toml:11: volume.disks[2]: index: /gone does not exist; is its disk mounted? Omit index if SeaweedFS had no -dir.idx",
				"weedd.toml:14: volume.disks[3]: index: /k is not a directory; name the directory that was given to -dir.idx",
				"weedd.toml:17: volume.disks[4]: index is the same as path; omit it, because weedd looks for indexes there anyway",
				"weedd.toml:22: volume.disks.index: 5 is not a string; write it in quotes",
			},
		},
		"tables and lists mixed up": {
			text: twoRoles + "log = 5\n[[master]]\n[volume.disks]\npath = \"/a\"\n[volume.http]\nport = 80\n[[disks]]\n[volume]\n",
			want: []string{
				"weedd.toml:3: log: is a section; write [log] and its keys below",
				"weedd.toml:4: master: is a section, not a list; write [master]",
				"weedd.toml:7: volume.http: is a key, not a section; write http = … below [volume]",
				"weedd.toml:9: disks: unknown list; the lists of tables are [[volume.disks]] and [[s3.issuers]]",
			},
		},
		"a syntax error is reported alone": {
			text: twoRoles + "[master]\nhtpp = 1\nhttp = = 5\n[nonsense]\n", env: []string{"WEEDD_NONSENSE=1"},
			want: []string{`weedd.toml:5: master.http: "= 5" is not a port; ports are numbers from 1 to 65535`},
		},
		"another program's file": {
			text: strings.Repeat("[[dependency]]\n", 2*maxComplaints),
			want: []string{"weedd.toml: is not a weedd configuration: it has no known key; `weedd config default` prints one to start from"},
		},
		"members that are no addresses": {
			text: both + "[gossip]\njoin = [\"http://a\", \"a/b\", \"a:0\", \"192.168.100.2:9333\", \"ok:7946\", \"::1\"]\n",
			want: []string{
				`weedd.toml:6: gossip.join: "http://a" is not a valid URL of a master; write it with its port, as in http://192.168.100.117:9333`,
				`weedd.toml:6: gossip.join: "a/b" is not an address; write host or host:port`,
				`weedd.toml:6: gossip.join: "a:0": ports are numbers from 1 to 65535`,
				"weedd.toml:6: gossip.join: 192.168.100.2:9333: 9333 is the port of master.http; use the gossip port, 7946, or name a master as http://HOST:PORT",
			},
		},
		"names that are none": {
			text: "rack = \"\"\ndata_center = \"Zürich\"\n" + both + "public_url = \"http://a.example/\"\n",
			want: []string{
				`weedd.toml:1: rack: "": write a name of at most 64 letters, digits, - _ and .`,
				`weedd.toml:2: data_center: "Zürich": write a name of at most 64 letters, digits, - _ and .`,
				`weedd.toml:7: volume.public_url: "http://a.example/": write only host or host:port, as in "a.example"`,
			},
		},
		"variables that are wrong": {
			text: both,
			env: []string{"WEEDD_MASTER_HTPP=9333", "WEEDD_CONFIG=x", "WEEDD_LIMITS_HOLD=7", "WEEDD_INSECURE=maybe", "WEEDD_MASTER_EXPECT=three",
				"WEEDD_FROBNICATION_OF_ALL=1", "WEEDD_PORT_9333_TCP_ADDR=10.0.0.1", "WEEDD_MASTER_PORT=9444", "WEEDD_JOIN=node1", "WEEDD_PORT=tcp://10.0.0.1:9333", "WEEDD_ROLES=mister", "WEEDD_VOLUME_DISKS=/a:b:c:d:e", "OTHER=1"},
			want: []string{
				"WEEDD_FROBNICATION_OF_ALL: unknown variable; variables that begin with WEEDD_ are named after keys, as in WEEDD_MASTER_HTTP",
				`WEEDD_INSECURE: insecure: "maybe" is neither true nor false`,
				"WEEDD_JOIN: unknown variable; did you mean WEEDD_GOSSIP_JOIN?",
				`WEEDD_LIMITS_HOLD: limits.hold: "7" has no unit; durations need one, as in "7s", "7h" or "7d"`,
				`WEEDD_MASTER_EXPECT: master.expect: "three" is not a whole number`,
				"WEEDD_MASTER_HTPP: unknown variable; did you mean WEEDD_MASTER_HTTP?",
				"WEEDD_MASTER_PORT: unknown variable; did you mean WEEDD_MASTER_HTTP?",
				"WEEDD_PORT: unknown variable; Kubernetes sets such variables for a service named weedd: set enableServiceLinks: false",
				"WEEDD_PORT_9333_TCP_ADDR: unknown variable; Kubernetes sets such variables for a service named weedd: set enableServiceLinks: false",
				`WEEDD_ROLES: roles: unknown role "mister"; did you mean master?`,
				`WEEDD_VOLUME_DISKS: volume.disks: "/a:b:c:d:e" is not a valid disk; write path, path:type, path:type:max or path:type:max:index`,
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := onHost("127.0.0.1", "192.168.100.117")
			l.Env = tc.env
			_, err := l.Parse("weedd.toml", []byte(tc.text))
			if _, ok := errors.AsType[*Error](err); !ok {
				t.Fatalf("got %v, want complaints", err)
			}
			if got, want := err.Error(), strings.Join(tc.want, "\n"); got != want {
				t.Errorf("complaints are\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestAFileThatCannotBeReadIsAComplaintToo(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "weedd.toml")
	_, err := Load(path, nil)
	want := path + ": cannot be read: no such file or directory; name a file with --config or WEEDD_CONFIG, or create one with `weedd config default`"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestAFileOverridesDefaultsAndOnlyThose(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "weedd.toml")
	text := `
roles = ["volume"]
address = "127.0.0.1"
log = { level = "warn" }
limits.stop = "1h"
limits.hold = "1m30s"
[volume]
http = "127.0.0.1:0x1F90" # no port: ports are decimal
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path, nil); err == nil {
		t.Fatal("a hexadecimal port in text was taken")
	}
	text = strings.Replace(text, `"127.0.0.1:0x1F90"`, "0x1F90\ndisks = [{ path = \"/a\", max = 3 }, { path = \"/b\", type = \"SSD\" }]", 1)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := Load(path, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := Default()
	want.Roles, want.Address, want.Log.Level, want.Limits.Hold = cluster.RoleVolume, "127.0.0.1", "warn", 90*time.Second
	want.Limits.Stop = time.Hour
	want.Volume.Disks = []Disk{{Path: "/a", Max: 3}, {Path: "/b", Type: "ssd"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestTheEnvironmentOverridesEveryKey(t *testing.T) {
	t.Parallel()
	values := map[string]struct {
		text string
		want any
	}{
		"data": {"/d", "/d"}, "address": {"127.0.0.2", "127.0.0.2"}, "roles": {"volume,master", cluster.RoleMaster | cluster.RoleVolume},
		"data_center": {"dc9", "dc9"}, "rack": {"r9", "r9"}, "cluster_key": {"/k", "/k"}, "insecure": {"true", true},
		"disks": {"/a,/b{1...3}", []string{"/a", "/b{1...3}"}}, "disks_trial": {"true", true}, "disk_ports": {"19400", 19400},
		"log.level": {"debug", "debug"}, "log.format": {"json", "json"},
		"internal.port": {"19332", 19332}, "gossip.port": {"17946", 17946}, "gossip.join": {"a, b:7 ,[::1]:8", []string{"a", "b:7", "[::1]:8"}},
		"pki.ca": {"/etc/weedd/ca.pem", "/etc/weedd/ca.pem"}, "pki.cert": {"/etc/weedd/node.pem", "/etc/weedd/node.pem"}, "pki.key": {"/etc/weedd/node.key", "/etc/weedd/node.key"},
		"tls.cert": {"/etc/weedd/public.pem", "/etc/weedd/public.pem"}, "tls.key": {"/etc/weedd/public.key", "/etc/weedd/public.key"},
		"grpc.ca": {"/etc/weedd/ca.pem", "/etc/weedd/ca.pem"}, "grpc.cert": {"/etc/weedd/node.pem", "/etc/weedd/node.pem"}, "grpc.key": {"/etc/weedd/node.key", "/etc/weedd/node.key"},
		"tls.ca": {"/etc/weedd/ca.pem", "/etc/weedd/ca.pem"}, "tls.master_ca": {"/etc/weedd/ca.pem", "/etc/weedd/ca.pem"}, "tls.volume_ca": {"/etc/weedd/ca.pem", "/etc/weedd/ca.pem"},
		"grpc.master_names": {"a,b", []string{"a", "b"}}, "grpc.volume_names": {"c", []string{"c"}},
		"grpc.names":       {"filer1,.example.org", []string{"filer1", ".example.org"}},
		"access.write_key": {"/k", "/k"}, "access.read_key": {"/v", "/v"}, "access.write_life": {"3s", 3 * time.Second}, "access.read_life": {"0s", time.Duration(0)},
		"access.allow": {"10.0.0.0/8,::1", []string{"10.0.0.0/8", "::1"}}, "access.admin": {"10.0.0.1", []string{"10.0.0.1"}},
		"access.proxies": {"10.0.0.5", []string{"10.0.0.5"}}, "disks_survive": {"1", 1},
		"access.monitor": {"10.0.0.0/8", []string{"10.0.0.0/8"}}, "access.loopback": {"false", false}, "access.names": {"a.example,b", []string{"a.example", "b"}},
		"access.origins": {"https://a.example,http://b:81", []string{"https://a.example", "http://b:81"}}, "limits.downloads": {"9MiB", Memory{Bytes: 9 * MiB}},
		"master.http": {"127.0.0.1:19333", Listen{Host: "127.0.0.1", Port: 19333}}, "master.grpc": {"0", GRPC{Off: true}}, "master.floating_address": {"10.0.0.50", netip.MustParseAddr("10.0.0.50")}, "master.files": {"false", false}, "master.expect": {"5", 5}, "master.lease": {"1s", time.Second}, "master.alone_after": {"5s", 5 * time.Second}, "master.volume_size_limit": {"1.5GiB", GiB + GiB/2},
		"master.default_replication": {"011", volume.Placement(11)}, "master.require_two_copies": {"true", true}, "master.writable_volumes": {"9", 9}, "master.repair_after": {"90s", 90 * time.Second},
		"master.repair_copies": {"8", 8}, "master.collections": {"70", 70}, "volume.repair_rate": {"5MiB", 5 * MiB}, "master.adopt": {"false", false}, "master.balance": {"22:00-06:00", Hours{From: 22 * 60, To: 6 * 60}}, "master.garbage_threshold": {"0.5", Share(0.5)},
		"master.backup_overdue": {"36h", 36 * time.Hour}, "master.code_after": {"30 days", 30 * 24 * time.Hour}, "master.code_collections": {"photos,(default)", []string{"photos", "(default)"}}, "master.code_shards": {"4+2", Shards{Data: 4, Parity: 2}},
		"volume.http": {"18080", Listen{Host: "", Port: 18080}}, "volume.grpc": {"127.0.0.1:28080", GRPC{Host: "127.0.0.1", Port: 28080}}, "volume.public": {"127.0.0.1:8081", Listen{Host: "127.0.0.1", Port: 8081}}, "volume.public_url": {"a.example:80", "a.example:80"}, "volume.read_mode": {"local", "local"}, "volume.sync": {"os", "os"}, "volume.website": {"true", true}, "volume.images": {"1GiB", Memory{Bytes: GiB}}, "volume.scrub": {"36h", 36 * time.Hour},
		"volume.disks":     {"/a,/b:ssd,/c:hdd:7,/d::0:/dir", []Disk{{Path: "/a"}, {Path: "/b", Type: "ssd"}, {Path: "/c", Max: 7}, {Path: "/d", Index: "/dir"}}},
		"limits.file_size": {"1MiB", MiB}, "limits.in_flight": {"0B", Memory{}}, "limits.held_bytes": {"35%", Memory{Percent: 35}}, "limits.held_requests": {"7", 7},
		"limits.hold": {"3s", 3 * time.Second}, "limits.stop": {"4s", 4 * time.Second}, "limits.lane": {"false", false},
		"s3.public_url": {"https://s3.example", "https://s3.example"}, "s3.audit_log": {"/var/log/audit.jsonl", "/var/log/audit.jsonl"},

		"s3.http": {"9100", Listen{Host: "", Port: 9100}}, "s3.domains": {"a.example,b", []string{"a.example", "b"}}, "s3.garbage_after": {"1h", time.Hour}, "s3.stop_delay": {"5s", 5 * time.Second},
		"s3.console": {"9001", Listen{Host: "", Port: 9001}}, "s3.website": {"9080", Listen{Host: "", Port: 9080}}, "s3.website_url": {"https://sites.example", "https://sites.example"},
		"s3.issuers": {`[{ url = "https://a.example", name = "A, B" }]`, []Issuer{{URL: "https://a.example", Name: "A, B"}}},

		"s3.signature_v2": {"false", false}, "s3.like_minio": {"true", true}, "s3.cors_origins": {"https://*.a.test", []string{"https://*.a.test"}}, "name": {"n1", "n1"}, "access.s3_only": {"true", true},
		"alerts.to": {"https://h/a,/k", []channel.Address{"https://h/a", "/k"}}, "alerts.heartbeat": {"/k", channel.Address("/k")}, "alerts.name": {"office", "office"},
		"s3.trash_for": {"30d", 30 * 24 * time.Hour}, "s3.admin": {"true", true}, "s3.declaration": {"/s3.toml", "/s3.toml"},
		"s3.access_key": {"app", "app"}, "s3.encryption_key": {"/k", "/k"}, "s3.secret_key_file": {"/k", "/k"}, "s3.buckets": {"aaa,bbb:download", []string{"aaa", "bbb:download"}},
	}
	seen := map[string]string{}
	for _, k := range keys {
		if other, ok := seen[k.env()]; ok {
			t.Errorf("%s names both %s and %s", k.env(), k.name, other)
		}
		seen[k.env()] = k.name
		v, ok := values[k.name]
		if !ok {
			t.Errorf("no case for %s", k.name)
			continue
		}
		l := onHost("127.0.0.1")
		l.Env = []string{k.env() + "=" + v.text}
		if strings.HasPrefix(k.name, "pki.") {
			l.Env = []string{"WEEDD_PKI_CA=/etc/weedd/ca.pem", "WEEDD_PKI_CERT=/etc/weedd/node.pem", "WEEDD_PKI_KEY=/etc/weedd/node.key"}
		}
		if k.name == accessKeyKey || k.name == secretFileKey {
			l.Env = []string{"WEEDD_S3_ACCESS_KEY=app", "WEEDD_S3_SECRET_KEY_FILE=/k"}
		}
		if k.name == "s3.admin" {
			l.Env = append(l.Env, "WEEDD_S3_ACCESS_KEY=app", "WEEDD_S3_SECRET_KEY_FILE=/k")
		}
		if strings.HasPrefix(k.name, "tls.") {
			l.Env = []string{"WEEDD_TLS_CERT=/etc/weedd/public.pem", "WEEDD_TLS_KEY=/etc/weedd/public.key", l.Env[0]}
		}
		if strings.HasPrefix(k.name, "grpc.") {
			l.Env = []string{"WEEDD_GRPC_CA=/etc/weedd/ca.pem", "WEEDD_GRPC_CERT=/etc/weedd/node.pem", "WEEDD_GRPC_KEY=/etc/weedd/node.key", l.Env[0]}
		}
		got, err := l.Parse("weedd.toml", []byte(twoRoles+"[master]\n[volume]\n"))
		if err != nil {
			t.Errorf("%s=%s: %v", k.env(), v.text, err)
			continue
		}
		if !reflect.DeepEqual(k.value(got.Config), v.want) {
			t.Errorf("%s=%s gives %#v, want %#v", k.env(), v.text, k.value(got.Config), v.want)
		}
		if got.origins[k.name] != k.env() {
			t.Errorf("%s is said to come from %q", k.name, got.origins[k.name])
		}
	}
}

func TestTheAddressIsFound(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		host []string
		join string
		want string // expected address, or error
	}{
		"the only one":                     {[]string{"127.0.0.1", "10.0.0.1"}, "", "10.0.0.1"},
		"the only one of IPv4":             {[]string{"127.0.0.1", "10.0.0.1", "2001:db8::1", "fe80::1"}, "", "10.0.0.1"},
		"the only one of IPv6":             {[]string{"::1", "2001:db8::1", "fe80::1"}, "", "2001:db8::1"},
		"the one in join":                  {[]string{"10.0.0.1", "172.17.0.1"}, `"10.0.0.9", "172.17.0.1:7946", "b.example"`, "172.17.0.1"},
		"the one in join, though IPv6":     {[]string{"10.0.0.1", "2001:db8::1"}, `"2001:db8::1"`, "2001:db8::1"},
		"none but loopback":                {[]string{"127.0.0.1", "fe80::1"}, "", `weedd.toml: address: missing, and this host has no address that others can reach; for a single node write address = "127.0.0.1"`},
		"two, and join names neither":      {[]string{"10.0.0.1", "172.17.0.1"}, `"10.0.0.2"`, "weedd.toml: address: missing, and this host has several: 10.0.0.1, 172.17.0.1; write the one at which other nodes reach it"},
		"two that are both in join":        {[]string{"10.0.0.1", "10.0.0.2"}, `"10.0.0.2", "10.0.0.1"`, "weedd.toml: address: missing, and this host has several: 10.0.0.2, 10.0.0.1; write the one at which other nodes reach it"},
		"one that is in join twice is one": {[]string{"10.0.0.1", "10.0.0.2"}, `"10.0.0.2", "10.0.0.2:7946"`, "10.0.0.2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := onHost(tc.host...).Parse("weedd.toml", []byte("roles = [\"master\"]\ncluster_key = \"/k\"\n[master]\n[gossip]\njoin = ["+tc.join+"]\n"))
			if err != nil {
				if err.Error() != tc.want {
					t.Errorf("got\n%v\nwant\n%s", err, tc.want)
				}
			} else if got.Address != tc.want {
				t.Errorf("found %s, want %s", got.Address, tc.want)
			}
		})
	}
}

func TestTheFloatingAddressIsNeverANodesOwn(t *testing.T) {
	t.Parallel()
	const moves = "is master.floating_address, which moves between hosts"
	for name, tc := range map[string]struct {
		floating, other string // the setting, and another variable
		want            string // a part of the outcome
	}{
		"by interface":        {"192.168.100.172", "", "found 192.168.100.117"},
		"written as IPv6":     {"::ffff:192.168.100.172", "", "found 192.168.100.117"},
		"by names in join":    {"192.168.100.172", "WEEDD_GOSSIP_JOIN=node1,node3", "found 192.168.100.117"},
		"by itself in join":   {"192.168.100.172", "WEEDD_GOSSIP_JOIN=http://192.168.100.172:9333", "found 192.168.100.117"},
		"by a name":           {"192.168.100.172", "WEEDD_ADDRESS=node2", "resolves to 192.168.100.172, which is not an address of this host; it has 192.168.100.117"},
		"as the address":      {"192.168.100.172", "WEEDD_ADDRESS=192.168.100.172", moves},
		"as the host of S3":   {"192.168.100.172", "WEEDD_S3_HTTP=192.168.100.172:443", moves},
		"without the setting": {"", "", "this host has several"},
		"with a prefix":       {"192.168.100.172/32", "", "is not an IP address"},
		"with a zone":         {"2001:db8::1%eth0", "", "is not an IP address"},
		"loopback":            {"127.0.0.2", "", "cannot move between hosts"},
		"a wildcard":          {"0.0.0.0", "", "cannot move between hosts"},
	} {
		l := onHost("127.0.0.1", "192.168.100.172", "192.168.100.117")
		l.Env = []string{tc.other}
		got, err := l.Parse("weedd.toml", fmt.Appendf(nil, "roles = [\"master\"]\ncluster_key = \"/k\"\n[master]\nfloating_address = %q\n", tc.floating))
		if found := "found " + got.Address; !strings.Contains(fmt.Sprint(found, err), tc.want) {
			t.Errorf("%s: got %q, %v; want %s", name, got.Address, err, tc.want)
		}
	}
}

func TestAMasterStartsWithoutItsKeysOfEncryption(t *testing.T) {
	t.Parallel()
	for dir, want := range map[string]string{"/creds": "/creds/s3-encryption.key", "/empty": "/nowhere"} {
		l := onHost("10.0.0.1")
		l.Env = []string{"CREDENTIALS_DIRECTORY=" + dir}
		got, err := l.Parse("weedd.toml", []byte("cluster_key = \"/k\"\nroles = [\"master\"]\n[master]\n[s3]\nencryption_key = \"/nowhere\"\n"))
		if err != nil || got.S3.EncryptionKey != want {
			t.Errorf("the file is %q, want %q; %v", got.S3.EncryptionKey, want, err)
		}
	}
}

func TestTheClusterKeyAmongCredentialsGoesBeforeThatOfTheFile(t *testing.T) {
	t.Parallel()
	const named = "cluster_key = \"/k\"\n"
	for name, tc := range map[string]struct {
		env        []string
		line, want string
	}{
		"found without a line":        {[]string{"CREDENTIALS_DIRECTORY=/creds"}, "", "/creds/cluster.key"},
		"found in place of the line":  {[]string{"CREDENTIALS_DIRECTORY=/creds"}, named, "/creds/cluster.key"},
		"no such credential":          {[]string{"CREDENTIALS_DIRECTORY=/empty"}, named, "/k"},
		"no credentials":              {nil, named, "/k"},
		"a variable goes before both": {[]string{"CREDENTIALS_DIRECTORY=/creds", "WEEDD_CLUSTER_KEY=/v"}, named, "/v"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := onHost("10.0.0.1")
			l.Env = tc.env
			got, err := l.Parse("weedd.toml", []byte(tc.line+"roles = [\"master\"]\n[master]\n"))
			if err != nil || got.ClusterKey != tc.want {
				t.Errorf("key is %q, want %q; %v", got.ClusterKey, tc.want, err)
			}
			if want := strings.HasPrefix(tc.want, "/creds") || len(tc.env) == 2; (got.Access.ReadKey == "/creds/jwt-read.key") != want || got.Access.WriteKey != "" {
				t.Errorf("%+v", got.Access)
			}
		})
	}
}

func FuzzParse(f *testing.F) {
	f.Add(twoRoles + "[master]\n[volume]\n")
	f.Add("roles = [\"volume\"]\n[volume]\ndisks = [{path = '/a'}, 5]\n[[volume.disks]]\nmax = 1e3\n")
	f.Add("a.b.c = 1\n[a.b]\n[[x]]\n\"\" = \"\"\nlog = {level = 1}\nhttp = \"\"\"\nx\"\"\"\n")
	f.Add("[volume]\ndisks = []\nhttp = 0x10_00\n[limits]\nhold = \"9999999999h\"\nfile_size = \"1e300GB\"\n")
	f.Add("address: “node1”\n```\nroles = [master,\n volume\n[master] http = 09333, // usual\n[[volume.disks\npath /a\nmax = 07\nmdir = ~/x")
	f.Add("# a comment\n\nroles = [\n  'master'\n[master]\n")
	f.Add("[log]\nlevel = “warn” // or info")
	f.Add("\xff\xfea\x00=\x001\x00")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := onHost("127.0.0.1", "10.0.0.1").Parse("f.toml", []byte(text))
		var faults *Error
		if err != nil {
			if !errors.As(err, &faults) || len(faults.Complaints) == 0 {
				t.Fatalf("an error without complaints: %v", err)
			}
			for _, c := range faults.Complaints {
				if c.Text == "" || c.line < 0 || c.line > 1+strings.Count(text, "\n")+strings.Count(text, "\r") {
					t.Fatalf("a complaint that leads nowhere: %q, line %d", c.Error(), c.line)
				}
			}
			return
		}
		var out strings.Builder
		if err := got.Write(&out); err != nil {
			t.Fatal(err)
		}
		again, err := onHost("127.0.0.1", "10.0.0.1").Parse("again.toml", []byte(out.String()))
		if err != nil {
			t.Fatalf("what is shown is refused: %v\n%s", err, out.String())
		}
		if live, restart := Diff(got.Config, again.Config); live != nil || restart != nil {
			t.Fatalf("what is shown differs in %v %v:\n%s", live, restart, out.String())
		}
	})
}
