package leader_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

const s3Store = "0123456789abcdef"

// The masters of these cases are made up. Package daemontest follows the advice on real ones.
var s3Cases = []problemCase{
	{is: "s3-waiting", says: "add it to the configuration of m2:9333", cause: withS3(func(s *cluster.ViewS3) {
		s.Phase, s.Leader, s.WaitsFor = cluster.NamesWaiting, "", "S3 begins once all masters have the section [s3]; add it to the configuration of m2:9333"
	})},
	{is: "s3-unserved", when: "during an election", says: "wait a few seconds", cause: withS3(leaderless(9))},
	{is: "s3-unserved", when: "for long", says: "weedd recover --names", cause: withS3(leaderless(10))},
	{is: "s3-no-port", says: "add the section [s3]", cause: withS3(withoutPorts)},
	{is: "names-lost", says: "--empty-names", cause: withS3(func(s *cluster.ViewS3) {
		s.Phase, s.Leader, s.WaitsFor = cluster.NamesLost, "", "no master has the metadata any more; run weedd recover --names --empty-names"
	})},
	{is: "names-member-stopped", says: "input/output error; remove that cause", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].Error = "input/output error" })},
	{is: "names-member-behind", says: "m2:9333 is behind", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].Current = false })},
	{is: "names-member-behind", when: "without a vote", says: "m2:9333 does not count toward the majority", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].Voter = false })},
	{is: "names-member-behind", when: "and gone", says: "still counts m4:9332", cause: withS3(func(s *cluster.ViewS3) {
		s.Members = append(s.Members, cluster.NamesMember{Address: "m4:9332", Voter: true, Error: "its master was removed"})
	})},
	{is: "names-disk-full", says: "nearly full; free space", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].Full = true })},
	{is: "names-disk-full", when: "at the leader", says: "m1:9333: the disk with the metadata of S3 is nearly full; free space", cause: withS3(func(s *cluster.ViewS3) { s.Members[0].Full = true })},
	{is: "names-disk-full", when: "at a majority", says: "new objects are refused", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].Full, s.Members[2].Full = true, true })},
	{is: "names-on-one-host", says: "three hosts", cause: func(t *testing.T) (*lab, func()) {
		l := newLab(t, "a")
		l.setS3(wholeS3())
		all := l.view().Masters
		l.setMasters(all[:2]...)
		return l, func() { l.setMasters(all...) }
	}},
	{is: "names-time-ahead", says: "48h0m0s ahead", command: "weedd s3 reset-time", cause: endedByCommand(func(s *cluster.ViewS3) { s.Contents.AheadSeconds = 48 * 3600 })},
	{is: "sweep-stopped", says: "1301 pieces of data belong to no object", command: "weedd s3 check --sweep", cause: endedByCommand(func(s *cluster.ViewS3) { s.Contents.Orphans = 1301 })},
	{is: "sweep-spares", says: "weedd restore DIR s3://; then copy the objects that still lack their metadata with weedd s3 salvage", command: "weedd s3 check --sweep", cause: endedByCommand(func(s *cluster.ViewS3) { s.Contents.Recovered = true })},
	{is: "names-dropped", says: "weedd s3 key remove 'old key', weedd s3 key disable 'old key' or weedd s3 key set 'old key' --rotate" + cluster.Then, command: "weedd s3 check --sweep", cause: endedByCommand(func(s *cluster.ViewS3) {
		s.Contents.Recovered, s.Contents.Losses = true, []cluster.NamesLoss{{Store: s3Store, Dropped: "1 deletion", Keys: []string{"old key"}}}
	})},
	{is: "sweep-incomplete", says: "volume 7", cause: withS3(func(s *cluster.ViewS3) { s.Contents.Unswept = "volume 7: unavailable" })},
	{is: "garbage-overdue", says: "7 h after it should have been freed; start the nodes that are down, and make the volumes writable", cause: withS3(func(s *cluster.ViewS3) {
		s.Contents.GarbageOverdueSeconds, s.Contents.Undeletable = 7*3600, "volume 7: volume is read-only"
	})},
	{is: "garbage-overdue", when: "on a full branch", says: "free a few MiB", cause: withS3(func(s *cluster.ViewS3) {
		s.Contents.GarbageOverdueSeconds, s.Contents.Undeletable = 7*3600, "volume 7: append: no space left"
	})},
	{is: "mass-deletion", says: "key app has deleted or replaced 900 of its 1000 objects", command: "weedd s3 rewind s3://logs --at 2029-12-31T23:59:59.999999999Z",
		cause: endedByCommand(func(s *cluster.ViewS3) {
			began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			s.Contents.Trash.Accidents, s.Contents.Trash.Largest = 1, []cluster.S3Accident{{Bucket: "logs", Began: began, By: "key app", LostObjects: 900, OfObjects: 1000}}
		})},
	{is: "mass-deletion", when: "by a key that may be stolen", says: `"A leaked secret" in BUCKETS.md`, command: "weedd s3 rewind s3://logs --at 2029-12-31T23:59:59.999999999Z",
		cause: endedByCommand(func(s *cluster.ViewS3) {
			began := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			s.Contents.Trash.Accidents, s.Contents.Trash.Largest = 1, []cluster.S3Accident{{Bucket: "logs", Began: began, By: "key app", Incomplete: true}}
		})},
	{is: "trash-in-the-way", says: "leave no room for the trash of other buckets", cause: func(t *testing.T) (*lab, func()) {
		l, s := grown(t, 0, "a"), wholeS3()
		l.reports("a", func(r *volume.Report) {
			r.Disks[0].AllB, r.Disks[0].FreeB = 100<<30, 5<<30
			r.Copies[0].Dir, r.Copies[0].Size = r.Disks[0].Dir, 95<<30
		})
		s.Contents.Trash = cluster.S3Trash{Bytes: 50 << 30, BrakedBytes: 50 << 30}
		l.setS3(s)
		return l, func() { l.setS3(wholeS3()); l.reports("a", nil) }
	}},
	{is: "uploads-refused", when: "by a disk that has none of the trash", says: "no compaction would help", cause: func(t *testing.T) (*lab, func()) {
		l, s := grown(t, 0, "a"), wholeS3()
		l.garbage = 0.3
		l.elect()
		l.reports("a", func(r *volume.Report) {
			r.Disks[0].Full, r.Disks[0].Fenced = true, "no room"
			for i := range r.Copies {
				r.Copies[i].NoRoom = true
			}
		})
		s.Contents.Trash.Bytes = 50 << 30
		l.setS3(s)
		return l, func() { l.setS3(wholeS3()); l.reports("a", nil) }
	}},
	{is: "trash-suggested", says: `set s3.trash_for = "7d"`, cause: withS3(func(s *cluster.ViewS3) { s.Contents.Trash.IsSuggested = true })},
	{is: "trash-disputed", says: "keeps one of 7d: m1:9333 has no setting, m2:9333 asks for none", cause: withS3(func(s *cluster.ViewS3) {
		s.Contents.Trash.Seconds, s.Members[1].SetsTrash = 7*86400, true
	})},
	{is: "trash-waits", says: "S3 has no trash while master m2:9333 has a release before 0.7.0", cause: func(t *testing.T) (*lab, func()) {
		l, s := newLab(t, "a"), wholeS3()
		s.Members[0].SetsTrash, s.Members[0].TrashSeconds = true, 86400
		l.setS3(s)
		upgraded := l.view().Masters
		mixed := slices.Clone(upgraded)
		mixed[1].Version = cluster.TrashVersion - 1
		l.setMasters(mixed...)
		return l, func() { l.setMasters(upgraded...); l.setS3(wholeS3()) }
	}},
	{is: "import-unfinished", says: "bucket logs is being imported from https://minio:9000, and is read-only until that is finished; weedd s3 bucket list shows all 2", cause: withS3(beingImported)},
	{is: "access-key-expires", says: "an access key of key app is in use, and expires at 2030-01-31 00:00 UTC; 2 such", cause: withS3(func(s *cluster.ViewS3) {
		s.Contents.Expiring = cluster.S3Expiring{Count: 2, Key: "app", At: time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC)}
	})},
	{is: "bucket-near-quota", says: "2 buckets are near their quota or at it; bucket logs uses 99% of its quota", cause: withS3(nearTheirQuota)},
	{is: "bucket-overdue", says: "bucket db expects an upload every 24h", cause: withS3(withOverdueBucket)},
	{is: "issuer-fails", says: "m2:9333 cannot fetch the keys of the issuer https://id.example.org", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].FailingIssuer = "https://id.example.org" })},
	{is: "audit-log-drops", says: "m2:9333: the audit log of S3 is incomplete: no space", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].AuditTrouble = "no space" })},
	{is: "encryption-key-missing", says: "lack the active encryption key k2: m2:9333 has k1 and k9; copy its line from the key file of m1:9333", cause: withS3(func(s *cluster.ViewS3) {
		sealWith(s, "k2", "k1", "k2")
		s.Members[1].Keys.IDs = []string{"k1", "k9"}
	})},
	{is: "encryption-key-missing", when: "everywhere", says: "no master that is up has the encryption key k1", cause: withS3(func(s *cluster.ViewS3) {
		sealWith(s, "k2", "k2")
		s.Contents.NeededKeys = []string{"k1", "k2"}
	})},
	{is: "encryption-key-unsaved", says: "k1 has vanished from the key file of m2:9333, and is lost", cause: withS3(func(s *cluster.ViewS3) {
		sealWith(s, "k1", "k1")
		s.Members[1].Keys.Unsaved = []string{"k1"}
		s.Members[2].Keys.IDs, s.Members[2].Keys.Unsaved = []string{"k1", "k0"}, []string{"k0"} // which nothing needs
	})},
	{is: "encryption-key-file", says: "m2:9333 cannot read its encryption keys: no such file", cause: withS3(func(s *cluster.ViewS3) { s.Members[1].KeyFileTrouble = "no such file" })},
	{is: "encryption-off", command: "weedd s3 encryption use", cause: endedByCommand(func(s *cluster.ViewS3) {
		sealWith(s, "", "k1")
		s.Contents.NeededKeys = nil
	})},
	{is: "s3-left-over", command: "weedd collection delete weedd-s3-1111111111111111", cause: endedByCommand(func(s *cluster.ViewS3) {
		s.Leftovers = []string{"weedd-s3-1111111111111111"}
	})},
}

// sealWith gives all masters the keys, which the store needs.
func sealWith(s *cluster.ViewS3, active string, keys ...string) {
	s.Contents.ActiveKey, s.Contents.NeededKeys = active, keys
	for i := range s.Members {
		s.Members[i].Keys = &cluster.EncryptionKeys{IDs: keys}
	}
}

func nearTheirQuota(s *cluster.ViewS3) {
	s.Contents.Usage = cluster.S3Usage{NearQuota: 2, Listed: []cluster.S3BucketUsage{{Name: "photos", QuotaUsed: 0.9}, {Name: "logs", QuotaUsed: 0.999}}}
}

func withOverdueBucket(s *cluster.ViewS3) {
	s.Contents.Usage = cluster.S3Usage{Overdue: 1, Expected: []cluster.S3Expected{
		{Bucket: "db", EverySeconds: 86400, Overdue: true},
		{Bucket: "web", EverySeconds: 86400},
	}}
}

func beingImported(s *cluster.ViewS3) {
	s.Contents.Usage = cluster.S3Usage{Importing: 2, FirstImport: cluster.S3Import{Bucket: "logs", Source: "https://minio:9000"}}
}

func wholeS3() *cluster.ViewS3 {
	s := &cluster.ViewS3{Phase: cluster.NamesOpen, Store: s3Store, Leader: "m1", Contents: &cluster.S3Contents{}}
	for _, id := range []volume.NodeID{"m1", "m2", "m3"} {
		s.Members = append(s.Members, cluster.NamesMember{ID: id, Address: string(id) + ":9333", S3: string(id) + ":8333", Alive: true, Voter: true, Current: true})
	}
	return s
}

func withoutPorts(s *cluster.ViewS3) {
	for i := range s.Members {
		s.Members[i].S3 = ""
	}
}

func leaderless(seconds int64) func(*cluster.ViewS3) {
	return func(s *cluster.ViewS3) {
		s.Leader, s.UnservedSeconds, s.WaitsFor = "", seconds, "the metadata has no leader; run weedd recover --names"
	}
}

// withS3 is the cause of a problem that ends when the metadata is whole again.
func withS3(harm func(*cluster.ViewS3)) func(*testing.T) (*lab, func()) {
	return func(t *testing.T) (*lab, func()) {
		l, s := newLab(t, "a"), wholeS3()
		harm(s)
		l.setS3(s)
		return l, func() { l.setS3(wholeS3()) }
	}
}

func endedByCommand(harm func(*cluster.ViewS3)) func(*testing.T) (*lab, func()) {
	return func(t *testing.T) (*lab, func()) {
		l, _ := withS3(harm)(t)
		return l, nil
	}
}

// setS3 also gives the lab three masters.
func (l *lab) setS3(s *cluster.ViewS3) {
	third := otherMaster
	third.ID, third.Address = "m3", "m3:9333"
	l.setMasters(thisMaster, otherMaster, third)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.s3 = s
}

func TestS3IsHealthyOnlyWhileItCanLoseAHost(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		waiting := func(s *cluster.ViewS3) { s.Phase, s.Leader = cluster.NamesWaiting, "" }
		for i, c := range []struct {
			harm func(*cluster.ViewS3)
			want string
		}{
			{func(*cluster.ViewS3) {}, "healthy"},
			{nearTheirQuota, "healthy"},
			{withOverdueBucket, "bucket db is overdue, 1 warning"},
			{func(s *cluster.ViewS3) { withOverdueBucket(s); s.Members[2].Current = false }, "degraded, 2 warnings"},
			{func(s *cluster.ViewS3) { s.Contents.GarbageOverdueSeconds, s.Contents.AheadSeconds = 3600, 60 }, "healthy"},
			{func(s *cluster.ViewS3) { s.Contents.Recovered = true }, "metadata may be lost, 1 warning"},
			{func(s *cluster.ViewS3) { s.Members[2].Current = false }, "degraded, 1 warning"},
			{func(s *cluster.ViewS3) { s.Members[2].Error = "it hangs" }, "1 error"},
			{waiting, "S3 is not served, 1 warning"},
			{withoutPorts, "S3 has no port, 1 warning"},
			{leaderless(9), "not known yet: S3 is starting, or electing a leader"},
			{leaderless(10), "1 error"},
			{func(s *cluster.ViewS3) { // after a takeover
				waiting(s)
				s.Leftovers, s.UnservedSeconds = []string{volume.ReservedCollection(s3Store)}, 10
			}, "1 error"},
		} {
			s := wholeS3()
			c.harm(s)
			l.setS3(s)
			v := l.view()
			if text := fmt.Sprint(v.Problems); v.Health() != c.want || strings.Contains(text, "collection delete") {
				t.Errorf("case %d: %q, want %q: %s", i, v.Health(), c.want, text)
			}
		}
	})
}

func TestAMasterThatIsDownIsOneProblemWithS3(t *testing.T) {
	in(t, func(t *testing.T) {
		l, s := grown(t, 0, "a"), wholeS3()
		s.Members[2].Alive, s.Members[2].Current = false, false
		l.setS3(s)
		masters := slices.Clone(l.view().Masters)
		masters[2].Alive = false
		l.setMasters(masters...)
		if all := l.view().Problems; len(all) != 1 || all[0].Type != "master-down" {
			t.Errorf("%+v", all)
		}
	})
}
