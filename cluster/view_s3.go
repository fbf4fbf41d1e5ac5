package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/volume"
)

// ViewS3 is what a master knows of S3. It may be some seconds old.
type ViewS3 struct {
	NamesState
	// UnservedSeconds is for how long this master has found that the metadata is not served.
	UnservedSeconds int64 `json:"unserved_seconds,omitempty"`
	// Doubt changes whenever objects may have lost blobs. Only the leading master sets it.
	Doubt string `json:"doubt,omitempty"`
}

// S3Contents is what the leader of the metadata says about the store.
type S3Contents struct {
	Buckets      int64 `json:"buckets"`
	Keys         int64 `json:"keys"`
	Objects      int64 `json:"objects"`
	Uploads      int64 `json:"uploads"`       // multipart uploads that are open
	Bytes        int64 `json:"bytes"`         // of objects and uploads
	GarbageBytes int64 `json:"garbage_bytes"` // of deleted and replaced objects, until their blobs are deleted
	// GarbageOverdueSeconds is for how long the oldest garbage has been due; 0 while a backup holds it.
	GarbageOverdueSeconds int64 `json:"garbage_overdue_seconds,omitempty"`
	// GarbageHeld says that a backup holds all garbage.
	GarbageHeld bool `json:"garbage_held,omitempty"`
	// AheadSeconds is by how much the store's time is ahead of the masters' time.
	AheadSeconds int64 `json:"ahead_seconds,omitempty"`
	// Recovered says that a part of the metadata may have been lost, so the sweep spares what was stored before.
	Recovered bool `json:"recovered,omitempty"`
	// Losses describes that, as far as it is known. See ViewS3.Losses.
	Losses []NamesLoss `json:"losses,omitempty"`
	// ActiveKey is the id of the key that encrypts new objects; "" while encryption is off.
	ActiveKey string `json:"active_key,omitempty"`
	// NeededKeys are the ids of that key, and of all that blobs or secrets are encrypted with.
	NeededKeys []string `json:"needed_keys,omitempty"`
	// Expiring are the access keys that are in use, and expire within a week.
	Expiring S3Expiring `json:"expiring,omitzero"`
	// Trash is zero if an older build leads.
	Trash S3Trash `json:"trash,omitzero"`
	// Usage may be 20 s older than the rest.
	Usage S3Usage `json:"usage,omitzero"`
	S3Sweep
}

// S3Expiring counts access keys, and describes the one that expires first.
type S3Expiring struct {
	Count int64     `json:"count"`
	Key   string    `json:"key"` // the name of its key
	At    time.Time `json:"at"`
}

// S3Sweep is what the leader of the metadata has found among the blobs.
type S3Sweep struct {
	Lost *S3Loss `json:"lost,omitempty"` // nil if it is of an older build

	Orphans     int64  `json:"orphans,omitempty"`     // so many have stopped the sweep; 0 while it runs
	Undeletable string `json:"undeletable,omitempty"` // a volume whose garbage could not be deleted, and why
	Unswept     string `json:"unswept,omitempty"`     // a volume that could not be swept, and why
}

// HowToDelete is the advice for Undeletable.
func (s S3Sweep) HowToDelete() string {
	if strings.Contains(s.Undeletable, volume.ErrNoSpace.Error()) {
		return "free a few MiB on the disk with that volume; " +
			"on a pool such as mergerfs, stop weedd, move a large file off the full branch, and start weedd"
	}
	return "start the nodes that are down, and make the volumes writable"
}

// IsServed reports whether the metadata answers requests.
func (s ViewS3) IsServed() bool { return s.Phase == NamesOpen && s.Leader != "" }

// ElectionPatience is how long the metadata may be unserved before that is an error. Requests wait
// meanwhile, and a start or an election takes less.
const ElectionPatience = 10 * time.Second

// IsPending reports whether the metadata has been unserved so briefly that it may only be starting, or electing a
// leader. It may even be served already, because s is not quite new. s may be nil.
func (s *ViewS3) IsPending() bool {
	if s == nil || s.IsServed() || s.Phase == NamesWaiting || s.Phase == NamesLost {
		return false
	}
	return time.Duration(s.UnservedSeconds)*time.Second < ElectionPatience
}

// Addresses returns where S3 is served, by masters that answer.
func (s ViewS3) Addresses() (addresses []string) {
	for _, m := range s.Members {
		if m.Alive && m.S3 != "" {
			addresses = append(addresses, m.S3)
		}
	}
	return addresses
}

// CountCurrent returns how many members vote and are current.
func (s ViewS3) CountCurrent() (n int) {
	for _, m := range s.Members {
		if m.Voter && m.Current {
			n++
		}
	}
	return n
}

// ViewFact is one line of a summary.
type ViewFact struct{ Label, Text string }

// Facts returns the lines about S3 for weedd status and the page.
func (s ViewS3) Facts() []ViewFact { return append(s.storeFacts(), s.targetFacts()...) }

// Stored says what the buckets hold; "" if that is not known. s may be nil.
func (s *ViewS3) Stored() string {
	if s == nil || !s.IsServed() || s.Contents == nil {
		return ""
	}
	c := s.Contents
	size := Bytes(c.Bytes)
	hasOldVersions := func(b S3BucketUsage) bool { return b.OldVersions > 0 }
	if c.Uploads > 0 || c.Usage.Rest.OldVersions > 0 || slices.ContainsFunc(c.Usage.Listed, hasOldVersions) {
		size += " with old versions and unfinished uploads"
	}
	if c.Trash.Objects > 0 {
		size += "; " + Bytes(c.Trash.Bytes) + " in the trash"
	}
	return fmt.Sprintf("%d in %s, %s; %s of deleted data not yet freed", c.Objects, volume.Count(c.Buckets, "bucket"), size, Bytes(c.GarbageBytes))
}

func (s ViewS3) storeFacts() []ViewFact {
	if s.IsPending() {
		return []ViewFact{{"S3", "requests wait: " + s.whyUnserved()}}
	}
	if !s.IsServed() {
		return []ViewFact{{"S3", "not served: " + s.whyUnserved()}}
	}
	at := "no master that is up has the section [s3]"
	if addresses := s.Addresses(); len(addresses) > 0 {
		at = strings.Join(slices.Compact(addresses), ", ") // the masters of a host with disks share a port
	}
	metadata := fmt.Sprintf("%d of %s up to date", s.CountCurrent(), volume.Count(len(s.Members), "master"))
	if i := slices.IndexFunc(s.Members, func(m NamesMember) bool { return m.ID == s.Leader }); i >= 0 {
		metadata = fmt.Sprintf("%s leads, %s, %s on its disk", s.Members[i].Address, metadata, Bytes(s.Members[i].Size))
	}
	facts := []ViewFact{{"S3", at}, {"metadata", metadata}}
	if c := s.Contents; c != nil && c.ActiveKey != "" {
		facts = append(facts, ViewFact{"encryption", "on for new objects, with key " + c.ActiveKey})
	}
	return facts
}

func (s ViewS3) whyUnserved() string {
	switch s.Phase {
	case NamesWaiting:
		return "the metadata has not been created yet"
	case NamesFounding:
		return "the metadata is being created"
	case NamesRecovering:
		return "the metadata is being recovered"
	case NamesLost:
		return "all copies of the metadata are lost"
	case NamesOpen:
		return "the metadata has no leader"
	}
	return "the state of the metadata is not known"
}

// CollectionNote returns what a collection is to S3; "" for an ordinary one.
func (v View) CollectionNote(collection string) string {
	switch {
	case !volume.IsReserved(collection):
		return ""
	case v.S3 != nil && slices.Contains(v.S3.Leftovers, collection):
		return "earlier S3"
	}
	return "S3"
}

// NamesPhase is where the metadata of S3 is in its life.
type NamesPhase string

// The phases.
const (
	NamesOff        NamesPhase = "off"        // no master has the section [s3], and there is no store
	NamesUnknown    NamesPhase = "unknown"    // this master's catalog may be out of date
	NamesWaiting    NamesPhase = "waiting"    // something keeps the store from being founded
	NamesFounding   NamesPhase = "founding"   // the founder admits the other masters
	NamesRecovering NamesPhase = "recovering" // the store is about to open after weedd recover
	NamesOpen       NamesPhase = "open"       // it is served while it has a leader
	NamesLost       NamesPhase = "lost"       // it was open, and no master has its metadata any more
)

// NamesState is the state of the metadata of S3, as one master finds it by asking the others.
type NamesState struct {
	Phase    NamesPhase `json:"phase"`
	Store    string     `json:"store,omitempty"`
	Founding uint64     `json:"founding,omitempty"`
	// WaitsFor says why the metadata is not served, and what helps; "" if it is.
	WaitsFor string        `json:"waits_for,omitempty"`
	Remedy   *Remedy       `json:"-"` // for that
	Leader   NodeID        `json:"leader,omitempty"`
	Members  []NamesMember `json:"members,omitempty"` // the masters, and voters that are none any more; by address
	// Leftovers are the collections of earlier stores. Nothing sweeps them; an operator may delete them.
	Leftovers []string `json:"leftovers,omitempty"`
	// Contents is nil while the metadata has no leader.
	Contents *S3Contents `json:"contents,omitempty"`
	// Targets are sorted by name. While the metadata has no leader, a ViewS3 has them as they last were.
	Targets []S3Target `json:"targets,omitempty"`
}

// NamesMember is one master's part in the metadata.
type NamesMember struct {
	ID      NodeID `json:"id,omitempty"`
	Address string `json:"address"`      // of the master
	S3      string `json:"s3,omitempty"` // where it serves S3; "" without the section
	Alive   bool   `json:"alive"`        // it has answered
	Voter   bool   `json:"voter"`
	// HasNames says that it has intact metadata, which weedd recover could continue with.
	HasNames bool   `json:"has_names"`
	Applied  uint64 `json:"applied"` // the index of the last log entry in its rows
	Lag      uint64 `json:"lag"`     // log entries that it is behind the most advanced member
	// The end of its log. The term comes first in a comparison.
	LogTerm  uint64 `json:"-"`
	LogIndex uint64 `json:"-"`
	// Current says that it follows the leader, and has nearly all of its entries.
	Current bool   `json:"current"`
	Size    int64  `json:"size"`           // bytes on its disk
	Full    bool   `json:"full,omitempty"` // its disk is too full for more metadata
	Error   string `json:"error,omitempty"`
	// Damage is what the scrub has found in its rows. It goes on with them while the others need it.
	Damage string `json:"damage,omitempty"`
	// AuditTrouble says why its master's audit log drops lines, or has lately.
	AuditTrouble string `json:"audit_trouble,omitempty"`
	// KeyFileTrouble says why its master cannot read the file of its encryption keys.
	KeyFileTrouble string `json:"key_file_trouble,omitempty"`
	// FailingIssuer is the URL of an issuer whose keys its master has lately failed to fetch.
	FailingIssuer string `json:"failing_issuer,omitempty"`
	// SetsTrash says that its master's configuration asks for a trash of TrashSeconds, or with 0 for none.
	SetsTrash    bool  `json:"sets_trash,omitempty"`
	TrashSeconds int64 `json:"trash_seconds,omitempty"`
	// Keys is nil if its master has none. The pointer keeps a NamesMember comparable, as it was released.
	Keys *EncryptionKeys `json:"encryption_keys,omitempty"`
}

// EncryptionKeys are the ids of the keys that a master has. nil has none.
type EncryptionKeys struct {
	IDs []string `json:"ids,omitempty"`
	// Unsaved are those of them that have vanished from its file. It loses them when it stops.
	Unsaved []string `json:"unsaved,omitempty"`
}

// Has reports whether the master has the key with this id.
func (k *EncryptionKeys) Has(id string) bool { return k != nil && slices.Contains(k.IDs, id) }

// HasSaved reports whether it would also have it after a restart.
func (k *EncryptionKeys) HasSaved(id string) bool {
	return k.Has(id) && !slices.Contains(k.Unsaved, id)
}

// SplitByKey returns the members that have answered: those with an encryption key, and those without.
func (s NamesState) SplitByKey(id string) (with, without []NamesMember) {
	for _, m := range s.Members {
		if m.Alive && m.Keys.Has(id) {
			with = append(with, m)
		} else if m.Alive {
			without = append(without, m)
		}
	}
	return with, without
}

// DescribeKeys says which encryption keys the master has, as in "10.0.0.1:9333 has no key".
func (m NamesMember) DescribeKeys() string {
	if m.Keys == nil {
		return m.Address + " has no key"
	}
	return m.Address + " has " + strings.Join(m.Keys.IDs, " and ")
}

// CanDoWithout reports whether the metadata keeps a majority without the member id. Only voters that are current
// and undamaged count towards it.
func (s NamesState) CanDoWithout(id NodeID) bool {
	voters, others := 0, 0
	for _, m := range s.Members {
		if !m.Voter {
			continue
		}
		voters++
		if m.ID != id && m.Current && m.Damage == "" {
			others++
		}
	}
	return others > voters/2
}

// LacksLeader reports whether the metadata is in use and has no leader, from which alone a new master can get it. s may be nil.
func (s *ViewS3) LacksLeader() bool {
	return s != nil && (s.Phase == NamesOpen || s.Phase == NamesLost) && s.Leader == ""
}

// WaitsForSections reports whether S3 has not begun because a master lacks the section [s3]. The masters are then
// restarted one by one, so nobody may wait for S3.
func (s NamesState) WaitsForSections() bool {
	lacksSection := func(m NamesMember) bool {
		runs := m.Alive || m.ID != "" && m.Error != "" // a release without S3 does not answer
		return runs && m.S3 == ""
	}
	return s.Phase == NamesWaiting && slices.ContainsFunc(s.Members, lacksSection)
}

// IsWhole reports whether the metadata is as safe as it can be, so that a master may be stopped:
// it is not in use, or all masters vote and are current.
func (s NamesState) IsWhole() bool {
	if s.Phase == NamesOff || s.WaitsForSections() {
		return true
	}
	return s.Phase == NamesOpen && s.Leader != "" && !slices.ContainsFunc(s.Members, func(m NamesMember) bool { return !m.Voter || !m.Current })
}

// NamesLoss is a loss of metadata of S3 that the operator has not accepted yet (rule N10).
type NamesLoss struct {
	Store string `json:"store"`
	// At is the time up to which the metadata was complete. It is zero if that is not known.
	At time.Time `json:"at,omitzero"`
	// Dropped describes the changes that are known to be lost; "" if none is known.
	Dropped string `json:"dropped,omitempty"`
	// Keys are the keys from which those changes may have taken a secret, a permission by policy or the role of an admin.
	Keys []string `json:"keys,omitempty"`
}

// Follows reports whether the loss may have happened after a backup of that store began. Such a backup may
// have the lost metadata.
func (l NamesLoss) Follows(store string, began time.Time) bool {
	return store == l.Store && (l.At.IsZero() || !began.After(l.At))
}

// Losses returns the losses of the present store, and one loss for each earlier store whose objects are left
// over. The losses of the present store are known only while the metadata has a leader. s may be nil.
func (s *ViewS3) Losses() (losses []NamesLoss) {
	if s == nil {
		return nil
	}
	if c := s.Contents; c != nil && c.Recovered {
		losses = slices.Clone(c.Losses)
		if len(losses) == 0 { // an older master has kept it from being described
			losses = []NamesLoss{{Store: s.Store}}
		}
	}
	for _, collection := range s.Leftovers {
		losses = append(losses, NamesLoss{Store: volume.StoreOf(collection)})
	}
	return losses
}

// S3Loss counts the blobs that objects and open uploads lack, without those whose loss an operator
// has accepted.
type S3Loss struct {
	Blobs int64 `json:"blobs"`
	Bytes int64 `json:"bytes"`
	// Objects counts the versions and uploads that lack those blobs. It is 0 while they are not counted, or are too many.
	Objects int `json:"objects,omitempty"`
	// Accepted counts the blobs whose loss is accepted. It may fall ten minutes late.
	Accepted int64 `json:"accepted,omitempty"`
	// InTrash says that the trash lacks blobs too. They are not counted.
	InTrash bool `json:"in_trash,omitempty"`
	// Known is false until the check has covered all that has happened. More may be lost meanwhile.
	Known bool `json:"known"`
	// Checked is the ViewS3.Doubt that the last complete check began with.
	Checked string `json:"checked,omitempty"`
}

// LostBlobs returns what objects are known to lack. It returns nil while S3 is not served, or an older build
// leads its metadata. s may be nil.
func (s *ViewS3) LostBlobs() *S3Loss {
	if s == nil || s.Contents == nil {
		return nil
	}
	return s.Contents.Lost
}

// HasAcceptedLoss reports whether objects lack blobs whose loss an operator has accepted. s may be nil.
func (s *ViewS3) HasAcceptedLoss() bool {
	lost := s.LostBlobs()
	return lost != nil && lost.Accepted > 0
}

// IsUnchecked reports whether objects may lack blobs that the view does not count yet. s may be nil.
func (s *ViewS3) IsUnchecked() bool {
	lost := s.LostBlobs()
	return lost != nil && !lost.Known && s.Contents.Bytes > 0
}

// NearQuota is the share of its quota from which a bucket is reported.
const NearQuota = 0.9

// S3Usage is the usage by bucket. Its size does not grow with the number of buckets.
type S3Usage struct {
	Listed    []S3BucketUsage `json:"listed,omitempty"` // the largest buckets and those nearest their quota, the largest first
	Unlisted  int64           `json:"unlisted,omitempty"`
	Rest      S3Counts        `json:"rest,omitzero"`        // of the unlisted buckets together
	NearQuota int64           `json:"near_quota,omitempty"` // buckets that use NearQuota of theirs, or more

	Importing   int64    `json:"importing,omitempty"`   // buckets whose import is not finished
	FirstImport S3Import `json:"first_import,omitzero"` // of these, by name

	Expected []S3Expected `json:"expected,omitempty"` // the buckets that expect uploads and are due first
	Overdue  int64        `json:"overdue,omitempty"`  // buckets, listed or not
}

// S3Import is the unfinished import of a bucket.
type S3Import struct {
	Bucket   string `json:"bucket"`
	Source   string `json:"source"`
	AddsOnly bool   `json:"adds_only,omitempty"` // after a restore or a recovery it deletes nothing
	Aborting bool   `json:"aborting,omitempty"`
}

// Advice says how the import can be ended.
func (i S3Import) Advice() string {
	command := fmt.Sprintf("weedd s3 import %s %s", volume.ShellQuote(i.Source), i.Bucket)
	finish := fmt.Sprintf("once the source's writers have stopped, run %s --credentials FILE --finish; add --users if you have imported MinIO's users", command)
	switch {
	case i.Aborting:
		return fmt.Sprintf("its removal has begun; complete that with %s --abort", command)
	case i.AddsOnly:
		return fmt.Sprintf("after a restore or a recovery the import only adds; %s; if the source is gone, run %s --finish --as-is", finish, command)
	}
	return fmt.Sprintf("%s; to remove the bucket instead, run %s --abort", finish, command)
}

// S3Counts is what buckets store.
type S3Counts struct {
	Objects       int64 `json:"objects"`
	OldVersions   int64 `json:"old_versions,omitempty"`
	DeleteMarkers int64 `json:"delete_markers,omitempty"`
	Uploads       int64 `json:"uploads,omitempty"`
	Bytes         int64 `json:"bytes"`
}

// S3BucketUsage is the usage of one bucket.
type S3BucketUsage struct {
	Name string `json:"name"`
	S3Counts
	QuotaBytes   int64   `json:"quota_bytes,omitempty"`
	QuotaObjects int64   `json:"quota_objects,omitempty"`
	QuotaUsed    float64 `json:"quota_used,omitempty"` // 1 if the nearer of the two is reached
	Versioning   string  `json:"versioning,omitempty"` // enabled or suspended
	ObjectLock   bool    `json:"object_lock,omitempty"`
	PublicBy     string  `json:"public_by,omitempty"` // policy or acl
}

// QuotaPercent returns QuotaUsed as a percentage, rounded down so that 100 means full. The tiny addend keeps a
// share such as 0.29 from becoming 28.
func (b S3BucketUsage) QuotaPercent() int64 { return int64(min(100*b.QuotaUsed, 1e15) + 1e-9) }

// IsNearQuota reports whether the bucket is near its quota, or past it.
func (b S3BucketUsage) IsNearQuota() bool { return b.QuotaUsed >= NearQuota }

// What the status, the log and the check of a configuration say of a store with S3 alone that has no cluster key.
const (
	NoKeyRisk   = "the store has no cluster key, so whoever reaches the internal port, such as another user of this host, can join it and read every object"
	NoKeyAdvice = "create a key as weedd's user, with (umask 077; head -c 32 /dev/urandom | base64 >cluster.key)" + Then +
		"give each node a copy, with its full path in cluster_key or WEEDD_CLUSTER_KEY, and remove the setting insecure" + Then +
		"stop all nodes, and start them again; the admin's token changes, so renew any copy of admin.token"
)
