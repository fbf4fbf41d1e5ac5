package doctor

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/network/certs"
)

const (
	gib = 1 << 30
	ms  = time.Millisecond
)

// member returns a member at 10.0.0.2. from lists the results of trying its ports:
// internal, gossip by TCP, and gossip by UDP.
func member(from ...string) Other {
	o := Other{ID: "b", Internal: "10.0.0.2:9332", Gossip: "10.0.0.2:7946", Master: "10.0.0.2:9333", ClusterID: "c", Expect: 3, State: &State{Release: "2", Floating: "10.0.0.50"}}
	o.From, o.To = ways("10.0.0.2", from), ways("10.0.0.1", nil)
	return o
}

func ways(host string, how []string) []Way {
	all := []Way{{"internal.port", "tcp", host + ":9332", ""}, {"gossip.port", "tcp", host + ":7946", ""}, {"gossip.port", "udp", host + ":7946", ""}}
	for i, h := range how {
		all[i].How = h
	}
	return all
}

// fit returns the facts of a host without problems.
func fit() Facts {
	disk := func(path, name string, device uint64) Dir {
		return Dir{Path: path, Key: "volume.disks", Marker: true, Volumes: 10, Mount: path, Kind: "ext4", Options: []string{"rw"}, Device: device, Disks: []string{name},
			All: 100 * gib, Free: 50 * gib, Syncs: []time.Duration{ms, 2 * ms, 9 * ms}}
	}
	home := disk("/var/lib/weedd", "sda", 1)
	home.Mount, home.Home = "/", true
	limits := Limits{Files: 100, MaxFiles: 1 << 20, Memory: 4 * gib}
	return Facts{
		Address: "10.0.0.1", Expect: 3, FileSize: 256 << 20, Coding: true, Release: "2", Runs: true, Ran: true, Start: "weedd run", ClusterID: "c",
		Certificates: []certs.Expiry{{Section: "tls", Until: time.Now().Add(99 * 24 * time.Hour)}},
		Joins:        []Join{{Addr: "10.0.0.1:7946", Own: true}, {Addr: "10.0.0.2:7946"}},
		Dirs:         []Dir{disk("/srv/1", "sdb", 2), disk("/srv/2", "sdc", 3), home},
		Limits:       limits, NTP: NTP{true, true}, Unit: Unit{"weedd", true, "active", 0, 1 << 20},
		Floating: Floating{Address: "10.0.0.50", Keepalived: Unit{Name: "weedd-floating", Enabled: true, Active: "active"}},
		Self:     &State{Release: "2", ClusterID: "c", Limits: limits}, Others: []Other{member()},
	}
}

func TestFindings(t *testing.T) {
	t.Parallel()
	if r := Judge(fit()); len(r.Findings) > 0 || len(r.Good) != r.Checks || r.Wrong() {
		t.Errorf("a host on which all is well: %+v", r)
	}
	other := func(change func(*Other)) func(*Facts) { return func(f *Facts) { change(&f.Others[0]) } }
	disk := func(change func(*Dir)) func(*Facts) { return func(f *Facts) { change(&f.Dirs[0]) } }
	const fail, warn, info = cluster.SeverityError, cluster.SeverityWarn, cluster.SeverityInfo
	for name, c := range map[string]struct {
		change              func(*Facts)
		severity, what, how string // of the only finding
	}{
		"certificate ended":      {func(f *Facts) { f.Certificates[0].Until = time.Unix(0, 0) }, fail, "[tls] expired on 1970", "new one"},
		"certificate ends soon":  {func(f *Facts) { f.Certificates[0].Soon = true }, warn, "[tls] expires on", "new one"},
		"nobody is told":         {func(f *Facts) { f.IsSilent = true }, info, "nobody is told", "weedd alerts test"},
		"daemon lacks its URL":   {func(f *Facts) { f.Self.BadChannels = []string{"denied"} }, warn, "denied", "weedd alerts test"},
		"port taken":             {func(f *Facts) { f.PortsInUse = []Port{{"volume.http", "0.0.0.0:8080", "nginx (process 7)"}} }, fail, "nginx (process 7) uses 0.0.0.0:8080", "stop it"},
		"port taken by a secret": {func(f *Facts) { f.PortsInUse = []Port{{"volume.http", "0.0.0.0:8080", ""}} }, fail, "another program uses", "ss -lntup"},
		"one port dropped":       {other(func(o *Other) { o.From = ways("10.0.0.2", []string{waySilent}) }), fail, "firewall blocks traffic from here to 10.0.0.2: 9332/tcp", "on 10.0.0.2: nft insert rule inet filter input 'ip saddr 10.0.0.1 accept'"},
		"one port rejected":      {other(func(o *Other) { o.From = ways("10.0.0.2", []string{"", wayBarred}) }), fail, "firewall blocks traffic from here to 10.0.0.2: 7946/tcp", "nft"},
		"UDP dropped":            {other(func(o *Other) { o.From = ways("10.0.0.2", []string{"", "", waySilent}) }), fail, "10.0.0.2: 7946/udp", "nft"},
		"host away":              {other(func(o *Other) { o.From = ways("10.0.0.2", []string{waySilent, waySilent, waySilent}) }), fail, "10.0.0.2 does not answer this host on any port", "if it is on"},
		"daemon away":            {other(func(o *Other) { o.From = ways("10.0.0.2", []string{wayRefused, wayRefused, waySilent}) }), fail, "weedd is not running on 10.0.0.2", "systemctl start weedd"},
		"daemon stopped": {other(func(o *Other) {
			o.From, o.Stopped, o.Expect = ways("10.0.0.2", []string{wayRefused, wayRefused, waySilent}), true, 1
		}), warn, "10.0.0.2 is down", "systemctl start weedd"},
		"dropped here": {other(func(o *Other) { o.To = ways("10.0.0.1", []string{waySilent}) }), fail, "from 10.0.0.2 to this host: 9332/tcp", "'ip saddr 10.0.0.2 accept'"},
		"dropped here, for two": {func(f *Facts) {
			f.Others[0].To[0].How = waySilent
			f.Others = append(f.Others, f.Others[0])
			f.Others[1].Internal = "10.0.0.3:9332"
		}, fail, "from 10.0.0.2, 10.0.0.3 to this host", "'ip saddr { 10.0.0.2, 10.0.0.3 } accept'"},
		"UDP dropped there": {other(func(o *Other) { o.From[2].How, o.To[2].How = waySilent, waySilent }), fail, "from here to 10.0.0.2: 7946/udp", "on 10.0.0.2"},
		"UDP dropped here": {func(f *Facts) {
			f.Others[0].From[2].How, f.Others[0].To[2].How, f.Firewall.Role = waySilent, waySilent, true
		}, fail, "from 10.0.0.2 to this host: 7946/udp", "nft add element"},
		"firewalld":            {func(f *Facts) { f.Others[0].To[0].How = wayBarred; f.Firewall.Firewalld = true }, fail, "firewall", "firewall-cmd --permanent --zone=trusted --add-source=10.0.0.2"},
		"firewall of the role": {func(f *Facts) { f.Others[0].To[0].How = waySilent; f.Firewall.Role = true }, fail, "firewall", "nft add element inet weedd nodes '{ 10.0.0.2 }'"},
		"firewall of its own": {func(f *Facts) {
			f.Others[0].To[0].How = waySilent
			f.Firewall.Chains = []Chain{{"ip", "x", "in", false}}
		}, fail, "firewall", "nft insert rule ip x in 'ip saddr 10.0.0.2 accept'"},
		"wrong address":             {other(func(o *Other) { o.To = ways("10.0.0.9", []string{wayRefused}) }), fail, "connections from 10.0.0.2 to this host are refused", "address"},
		"port closed by a firewall": {func(f *Facts) { f.Others[0].To[0].How, f.Firewall.Role = wayRefused, true }, fail, "firewall blocks traffic from 10.0.0.2 to this host: 9332/tcp", "nft"},
		"not known to another":      {other(func(o *Other) { o.To = nil }), info, "10.0.0.2 reaches this host", ""},
		"not known to anybody": {func(f *Facts) {
			f.Runs, f.Ran, f.Self, f.ClusterID, f.Others[0].To = false, false, nil, "", nil
		}, info, "whether other nodes reach this host", "once weedd runs"},
		"name leads nowhere":      {func(f *Facts) { f.Joins[1].Err = "no such host" }, fail, "10.0.0.2:7946, which cannot be resolved", "DNS"},
		"joins itself alone":      {func(f *Facts) { f.Joins, f.Others = f.Joins[:1], nil }, fail, "names no other node", "join ="},
		"another key":             {func(f *Facts) { f.Self.Strangers = []string{"10.0.0.7"} }, fail, "10.0.0.7 has a different cluster key", "sha256sum"},
		"another key, not joined": {other(func(o *Other) { o.Key, o.State = true, nil }), fail, "10.0.0.2 has a different cluster key", "sha256sum"},
		"key changed since":       {func(f *Facts) { f.OtherKey = true }, fail, "running here uses a different cluster key", "restart"},
		"another cluster":         {other(func(o *Other) { o.ClusterID = "d" }), fail, "belongs to the cluster d, and this node to c", "directory"},
		"expect differs":          {other(func(o *Other) { o.Expect = 1 }), warn, "3 here and 1 at 10.0.0.2:9333", "same number"},
		"older release":           {other(func(o *Other) { o.State.Release = "1" }), warn, "10.0.0.2:9333 runs release 1, this host has 2", "upgrade"},
		"release that cannot say": {other(func(o *Other) { o.State, o.To, o.Old = nil, nil, true }), warn, "older release", "upgrade"},
		"not restarted":           {func(f *Facts) { f.Self.Release = "1" }, warn, "running here is release 1, but the program on disk is 2", "restart"},
		"long not restarted":      {func(f *Facts) { f.Self, f.Old = nil, true }, warn, "older than the program on disk", "restart"},
		"clock ahead":             {other(func(o *Other) { o.Ahead = 5 * time.Second }), warn, "10.0.0.2:9333 is 5s ahead of", "timedatectl"},
		"clock behind":            {other(func(o *Other) { o.Ahead = -5 * time.Second }), warn, "5s behind", "timedatectl"},
		"clock left alone":        {func(f *Facts) { f.NTP.Synced = false }, warn, "not synchronized", "timedatectl"},
		"disk hangs":              {disk(func(d *Dir) { *d = Dir{Path: "/srv/1", Silent: true} }), fail, "/srv/1", "dmesg"},
		"disk given up":           {func(f *Facts) { f.Self.Disks = []string{"/srv/1 cannot be used: it fails"} }, fail, "/srv/1 cannot be used", "dmesg"},
		"disk that both find bad": {func(f *Facts) {
			f.Self.Disks, f.Dirs[0].Lost = []string{"/srv/1 cannot be used: it fails"}, true
		}, fail, "not mounted", "findmnt"},
		"dead disk":            {disk(func(d *Dir) { d.Err, d.Broken = "input/output error", true }), fail, "cannot be used", "dmesg"},
		"disk not mounted":     {disk(func(d *Dir) { d.Lost = true }), fail, "not mounted", "findmnt"},
		"disk read-only":       {disk(func(d *Dir) { d.ReadOnly = true }), fail, "is read-only", "remount,rw /srv/1"},
		"disk of another user": {disk(func(d *Dir) { d.Denied = true }), info, "may not write", "sudo"},
		"disk full":            {disk(func(d *Dir) { d.Free = 1 << 20 }), fail, "/srv/1 is full", "weedd drain"},
		"disk nearly full":     {disk(func(d *Dir) { d.Free = 5 * gib }), warn, "5 GiB of 100 GiB are free", "weedd drain"},
		"disk slow":            {disk(func(d *Dir) { d.Syncs = []time.Duration{ms, 80 * ms, 90 * ms} }), warn, "takes 80ms, at worst 90ms in 3 tries", "iostat"},
		"disk slow at times":   {disk(func(d *Dir) { d.Syncs = []time.Duration{ms, ms, 2 * time.Second} }), warn, "at worst 2s", "smartctl"},
		"disk of the system":   {disk(func(d *Dir) { d.Mount = "/" }), warn, "on the system disk", "mount a disk"},
		"one disk twice":       {disk(func(d *Dir) { d.Disks = []string{"sda", "sdc"} }), warn, "/srv/1 and /srv/2 are on the same disk (sdc)", "disk of its own"},
		"two datasets of one pool": {func(f *Facts) {
			f.Dirs[0].Pool, f.Dirs[1].Pool = "zfs:tank", "zfs:tank"
		}, warn, "the same disk (/srv/2)", "disk of its own"},
		"one file system twice": {disk(func(d *Dir) { d.Disks, d.Device = nil, 3 }), warn, "the same disk (/srv/2)", "disk of its own"},
		"rclone mount":          {disk(func(d *Dir) { d.Kind = "fuse.rclone" }), fail, "remote storage", "a disk of this host"},
		"disk in memory":        {disk(func(d *Dir) { d.Kind = "tmpfs" }), fail, "in memory", "on a disk"},
		"disk of a container":   {disk(func(d *Dir) { d.Kind = "overlay" }), warn, "in the container", "mount"},
		"disk far away":         {disk(func(d *Dir) { d.Kind = "nfs4" }), warn, "another machine", "disk of this host"},
		"no barriers":           {disk(func(d *Dir) { d.Options = []string{"rw", "nobarrier"} }), fail, "with nobarrier", "remount,barrier /srv/1"},
		"no barriers, two directories": {func(f *Facts) {
			f.Dirs[0].Options = []string{"nobarrier"}
			f.Dirs[2].Options, f.Dirs[2].Device = []string{"nobarrier"}, f.Dirs[0].Device
		}, fail, "with nobarrier", "remount"},
		"errors counted":            {disk(func(d *Dir) { d.Errors = 3 }), fail, "counted 3 errors in the file system at /srv/1", "fsck"},
		"no locks":                  {disk(func(d *Dir) { d.Lock = "not supported" }), fail, "cannot be locked", "ext4"},
		"no modes":                  {disk(func(d *Dir) { d.Public = true }), warn, "every user", "umask=077"},
		"no modes, so no chmod":     {func(f *Facts) { f.Dirs[0].Public, f.Dirs[0].Home, f.Metadata.Mode = true, true, 0o777 }, warn, "every user", "umask=077"},
		"no holes":                  {disk(func(d *Dir) { d.Punch = "no holes" }), warn, "no holes", "code_after"},
		"no hard links for S3":      {func(f *Facts) { f.S3, f.Dirs[2].Link = true, "not permitted" }, fail, "/var/lib/weedd cannot have hard links", "ext4"},
		"metadata open to others":   {func(f *Facts) { f.Metadata = Metadata{Path: "/d/names", Mode: 0o755} }, warn, "mode 0755", "chmod 700 /d/names"},
		"no room for more metadata": {func(f *Facts) { f.Metadata = Metadata{"/d/names", 0o700, 30 * gib, 20 * gib} }, warn, "takes 30 GiB, and 20 GiB are free", "free some space"},
		"domain not certified":      {func(f *Facts) { f.Uncertified = []string{"*.s3.example.org"} }, warn, "not valid for *.s3.example.org", "get a certificate"},
		"few files for S3":          {func(f *Facts) { f.S3, f.Self.Limits.MaxFiles = true, 5000 }, warn, "may need 5186", "LimitNOFILE"},
		"few files":                 {func(f *Facts) { f.Self.Limits.MaxFiles = 1024 }, warn, "1024 files", "LimitNOFILE"},
		"volumes past their share":  {func(f *Facts) { f.Dirs[0].Volumes = 200_000 }, warn, "reopens the others", "LimitNOFILE"},
		"few files, by the unit":    {func(f *Facts) { f.Self, f.Runs, f.Unit.MaxFiles = nil, false, 1024; f.Unit.Active = "active" }, warn, "1024 files", "LimitNOFILE"},
		"connections are refused":   {func(f *Facts) { f.Self.Limits.Files = 7 << 17 }, fail, "917504 files", "LimitNOFILE"},
		"files used up":             {func(f *Facts) { f.Self.Limits.Files = 1 << 20 }, fail, "1048576 files", "LimitNOFILE"},
		"little memory":             {func(f *Facts) { f.Self.Limits.Memory = 400 << 20 }, warn, "256 MiB", "limits.file_size"},
		"swapped out":               {func(f *Facts) { f.Self.Limits.Swapped = gib }, warn, "1 GiB of weedd are swapped", "MemorySwapMax"},
		"service fails":             {func(f *Facts) { f.Unit.Active, f.Unit.Restarts = "activating", 9 }, fail, "does not stay up", "journalctl -u weedd"},
		"service off":               {func(f *Facts) { f.Unit.Active, f.Runs, f.Self = "inactive", false, nil }, fail, "weedd is not running", "enable --now weedd"},
		"run by hand":               {func(f *Facts) { f.Unit.Active = "inactive" }, warn, "not as the service weedd", "enable --now"},
		"restarts":                  {func(f *Facts) { f.Unit.Restarts = 5 }, warn, "5 times", "journalctl"},
		"not at boot":               {func(f *Facts) { f.Unit.Enabled = false }, warn, "does not start when the host boots", "systemctl enable weedd"},
		"no service":                {func(f *Facts) { f.Unit, f.Runs, f.Self = Unit{}, false, nil }, warn, "is not running now", "weedd run"},
		"floating elsewhere":        {func(f *Facts) { f.Floating.OffSubnet = true }, warn, "10.0.0.50 is on no subnet", "balancer"},
		"floating uncertified":      {func(f *Facts) { f.Floating.Uncertified = true }, warn, "not valid for the floating address", "also names it"},
		"floating without S3":       {func(f *Facts) { f.Floating.S3Host = "10.0.0.1" }, warn, "S3 listens only at 10.0.0.1", "only the port in s3.http"},
		"floating differs":          {other(func(o *Other) { o.State.Floating = "10.0.0.51" }), warn, "10.0.0.50 here and 10.0.0.51 at 10.0.0.2:9333", "same address"},
		"floating twice": {func(f *Facts) {
			f.Self.Floating, f.Self.Holding, f.Others[0].State.Holding = "10.0.0.50", true, true
		}, warn, "10.0.0.50 is held by 10.0.0.1 and 10.0.0.2", "IP protocol 112"},
		"floating only here":   {other(func(o *Other) { o.State.Floating = "" }), warn, "and not set at", "same address"},
		"floating unhealthy":   {func(f *Facts) { f.Floating.Troubles = []string{"its check fails"} }, warn, "weedd-floating: its check fails", "journalctl -u weedd-floating"},
		"keepalived off":       {func(f *Facts) { f.Floating.Keepalived.Active = "failed" }, warn, "weedd-floating is not running", "enable --now weedd-floating"},
		"keepalived disabled":  {func(f *Facts) { f.Floating.Keepalived.Enabled = false }, warn, "does not start at boot", "enable --now weedd-floating"},
		"a disk is not ready":  {func(f *Facts) { f.DiskReasons = map[string][]string{"/srv/1": {"starting"}} }, fail, "disk /srv/1 is not ready: starting", "weedd status"},
		"the daemon is silent": {func(f *Facts) { f.Self = nil }, info, "whether weedd is ready", "weedd status"},
		"not ready":            {func(f *Facts) { f.Self.Reasons = []string{"no master leads"} }, fail, "not ready: no master leads", "weedd status"},
	} {
		f := fit()
		c.change(&f)
		r := Judge(f)
		if len(r.Findings) != 1 || len(r.Good) != r.Checks-1 {
			t.Errorf("%s: one finding is wanted: %+v", name, r.Findings)
			continue
		}
		if got := r.Findings[0]; got.Severity != c.severity || !strings.Contains(got.What, c.what) || !strings.Contains(got.Do, c.how) || r.Wrong() != (c.severity == fail) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestWhatCouldNotBeAskedIsNotGood(t *testing.T) {
	t.Parallel()
	f := fit()
	f.NotQueried, f.Self, f.Others = true, nil, nil
	if r := Judge(f); len(r.Good) != 15 || r.Checks != 22 || len(r.Findings) > 0 {
		t.Errorf("7 of 22 checks need what nodes say: %+v", r)
	}
}

func TestTheGravestComesFirst(t *testing.T) {
	t.Parallel()
	f := fit()
	f.Before = []Finding{{Severity: cluster.SeverityInfo, What: "z"}}
	f.NTP.Synced, f.Dirs[0].ReadOnly = false, true
	var got []string
	for _, x := range Judge(f).Findings {
		got = append(got, x.Severity)
	}
	if strings.Join(got, " ") != "error warn info" {
		t.Errorf("in this order: %v", got)
	}
}

type listedMesh struct {
	Mesh
	nodes []cluster.Node
}

func (m listedMesh) Members() []cluster.Node { return m.nodes }

func TestADeadNodeWhoseAddressAnotherHasIsNotExamined(t *testing.T) {
	t.Parallel()
	nodes := make([]cluster.Node, 3)
	nodes[0].ID, nodes[0].Gossip = "wiped", "10.0.0.2:7946"
	nodes[1].ID, nodes[1].Gossip, nodes[1].Alive = "new", "10.0.0.2:7946", true
	nodes[2].ID, nodes[2].Gossip = "down", "10.0.0.3:7946"
	s, _ := Responder{State: func() State { return State{} }, Mesh: listedMesh{nodes: nodes}}.state(t.Context(), struct{}{})
	if len(s.Members) != 2 || s.Members[0].ID != "new" || s.Members[1].ID != "down" {
		t.Errorf("%+v", s.Members)
	}
}
