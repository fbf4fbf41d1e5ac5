// Package catalog holds the decisions of the masters as a value: which volumes exist, which
// nodes hold them, which copy is the primary, and which file keys have been assigned.
//
// A Catalog is immutable. Apply returns the next one, so readers and snapshots just keep a
// pointer, and every master that applies the same commands has the same Catalog. Apply uses
// no clock, no random numbers and no map order; whoever proposes a command puts such values
// into it.
//
// Apply also enforces the safety rules R1, R6, R7, R8, R9, R13, R17, R19, R23, R27 and N10 on the
// masters' side: it refuses a command that would break one, whoever proposes it. See
// daemon/docs/internals/MASTERS.md.
package catalog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// Catalog holds all decisions up to some command. Its methods are safe for concurrent use.
// Callers must not change what they return.
type Catalog struct {
	version   uint8 // see Version
	cluster   string
	ceiling   volume.Key // keys below it may have been given out
	maxVolume volume.ID
	deleted   []idRange       // sorted; they neither overlap nor touch
	forgotten []idRange       // like deleted, but declared lost by an operator: copies that turn up are kept
	volumes   []*volume.Entry // sorted by id
	drains    []Drain         // sorted by node and directory
	waived    []volume.NodeID // sorted; see Recovered

	replications []Replication // sorted by collection
	inherited    Inherited
	restoredFrom []string // sorted; other clusters whose backups were restored here
	lives        []life   // sorted by volume
	metadata     Metadata

	encryptionKey string // see EncryptionKey
}

// idRange is the ids From to To, both included.
type idRange struct {
	From volume.ID `json:"from"`
	To   volume.ID `json:"to"`
}

// New returns the catalog before the first command. Key 0 is never given out:
// its file ids do not parse.
func New() *Catalog { return &Catalog{version: 1, ceiling: 1} }

// ClusterID is "" before genesis.
func (c *Catalog) ClusterID() string { return c.cluster }

// Ceiling is the lowest key never given out.
func (c *Catalog) Ceiling() volume.Key { return c.ceiling }

// KeyFloor is the lowest key that a master may still give out. Blocks below it were granted before
// the ceiling jumped, and may overlap grants that the masters had forgotten (rule R1).
func (c *Catalog) KeyFloor() volume.Key { return max(c.ceiling, keysAhead) - keysAhead }

// MaxVolume is the highest volume id ever used.
func (c *Catalog) MaxVolume() volume.ID { return c.maxVolume }

// Volumes lists all volumes by rising id.
func (c *Catalog) Volumes() []*volume.Entry { return c.volumes }

// Volume returns the entry of one volume.
func (c *Catalog) Volume(id volume.ID) (*volume.Entry, bool) {
	i, ok := c.find(id)
	if !ok {
		return nil, false
	}
	return c.volumes[i], true
}

// Deleted reports whether id belonged to a volume that was deleted.
func (c *Catalog) Deleted(id volume.ID) bool {
	return inRanges(c.deleted, id) || c.Forgotten(id)
}

// Forgotten reports whether id was deleted because an operator declared all its copies
// lost. A copy that turns up later is set aside, not deleted.
func (c *Catalog) Forgotten(id volume.ID) bool { return inRanges(c.forgotten, id) }

func inRanges(ranges []idRange, id volume.ID) bool {
	i, _ := slices.BinarySearchFunc(ranges, id, func(r idRange, id volume.ID) int { return cmp.Compare(r.To, id) })
	return i < len(ranges) && ranges[i].From <= id
}

// Collections lists the names in use, sorted.
func (c *Catalog) Collections() []string {
	names := map[string]bool{}
	for _, e := range c.volumes {
		names[e.Spec.Collection] = true
	}
	return slices.Sorted(maps.Keys(names))
}

func (c *Catalog) find(id volume.ID) (int, bool) {
	return slices.BinarySearchFunc(c.volumes, id, func(e *volume.Entry, id volume.ID) int { return cmp.Compare(e.Volume, id) })
}

// Command is one change to the catalog. Exactly one member is set. Whatever is added here,
// at any depth, must be listed in laterFeatures.
type Command struct {
	Found  *Found  `json:"found,omitempty"`
	Keys   *Keys   `json:"keys,omitempty"`
	Grow   *Grow   `json:"grow,omitempty"`
	Change *Batch  `json:"change,omitempty"`
	Delete *Delete `json:"delete,omitempty"`
	Adopt  *Adopt  `json:"adopt,omitempty"`
	Drain  *Drain  `json:"drain,omitempty"`

	Replicate *Replicate `json:"replicate,omitempty"`
	TakeOver  *TakeOver  `json:"take_over,omitempty"`

	PrepareRestore *PrepareRestore `json:"prepare_restore,omitempty"`
	Restore        *Restore        `json:"restore,omitempty"`

	Metadata *MetadataChange `json:"names,omitempty"`
	Use      *Use            `json:"use,omitempty"`
}

// Use records that the metadata of S3 is about to get a command of a protocol version. It changes
// only Catalog.Version, so from then on no older master is admitted.
type Use struct {
	Version uint8 `json:"version"`
}

// Found creates the cluster: it sets the cluster id, which never changes.
type Found struct {
	Cluster string `json:"cluster"`
}

// Keys reserves a block of Count keys (rule R1).
type Keys struct {
	Count uint64 `json:"count"`
	// Above is a key that a volume has, though the catalog has not granted it. The ceiling first
	// jumps far ahead of it, as after a recovery, because other grants may be forgotten, too.
	Above volume.Key `json:"above,omitempty"`
}

// Grow creates volumes in state new at epoch 1. Apply assigns their ids.
type Grow struct {
	Volumes []NewVolume `json:"volumes"`
	// Above is the id of a volume that some node reports, perhaps a foreign one. New
	// volumes get higher ids.
	Above volume.ID `json:"above,omitempty"`
	// Born is the proposer's clock, in unix seconds.
	Born int64 `json:"born,omitempty"`
}

// NewVolume is one volume of a Grow. All holders are in sync from the start, because an
// empty copy lacks nothing.
type NewVolume struct {
	Spec    volume.Spec     `json:"spec"`
	Primary volume.NodeID   `json:"primary"`
	Holders []volume.Holder `json:"holders"`
}

// Batch changes existing volumes. Each Change is accepted or refused on its own.
type Batch struct {
	Changes []Change `json:"changes"`
}

// Change replaces an entry if that is still at Version. Apply ignores Epoch, Version and
// Compacted of Next and sets them itself.
type Change struct {
	Version uint64       `json:"version"`
	Next    volume.Entry `json:"next"`
	// By is the copy that asked. Only the primary of the entry may have copies
	// added to the in-sync set (rule R9), or the generation raised (rule R13).
	By volume.Holder `json:"by,omitzero"`
	// Rewrite takes a volume out of its shards, into the next generation. Next has only the
	// copies that have its files ready (rule R23).
	Rewrite bool `json:"rewrite,omitempty"`
	// CancelCoding ends a coding whose shards are still being made. Next has only copies that
	// still have the whole volume, however few (rule R23).
	CancelCoding bool `json:"cancel_coding,omitempty"`
	// Renew begins a new epoch even if the sets do not change (rule R10).
	Renew bool `json:"renew,omitempty"`
	// Sure resolves an entry that was Unsure (rule R3). It is the newest epoch that any copy
	// has entered, and the new epoch is far above it. Next may name other copies in sync
	// than the entry did, because a later decision may be lost.
	Sure volume.Epoch `json:"sure,omitempty"`
	// Lost, with Sure, drops all copies in sync because an operator declared them lost.
	// Next has one copy in sync, which was not one of them and continues with the data it
	// has (rule R7).
	Lost bool `json:"lost,omitempty"`
	// Rewind, with Lost, continues with files that the volume has left behind, as after a
	// restore. The copy may have been in sync, and may be of an older generation.
	Rewind bool `json:"rewind,omitempty"`
}

// choosesByReports reports whether the primary of ch was chosen by what the copies report, and not among those
// in sync. See Change.Sure.
func (ch Change) choosesByReports() bool { return ch.Sure != 0 }

// Delete deletes volumes. Only a Restore brings one back. Unknown ids are ignored.
type Delete struct {
	Volumes []volume.ID `json:"volumes"`
	Forget  bool        `json:"forget,omitempty"` // an operator said that all their copies are lost; see Catalog.Forgotten
}

// Block is a range of keys, To excluded.
type Block struct {
	From volume.Key `json:"from"`
	To   volume.Key `json:"to"`
}

// Result is the outcome of a command.
type Result struct {
	Err     error           // the whole command was refused
	Keys    Block           // of Keys
	Entries []*volume.Entry // of Grow, Adopt, TakeOver, Restore and Batch, in the order given; nil where refused
	Errs    []error         // of Restore and Batch, in the order given
}

// Encode returns the command as it is stored in the raft log.
func (cmd Command) Encode() []byte {
	b, err := json.Marshal(cmd)
	if err != nil {
		panic(fmt.Sprintf("catalog: cannot encode a command: %v", err))
	}
	return b
}

// ErrNewer stops a node. A node that skipped a command that others understand, or read a
// snapshot only in part, would diverge from them.
var ErrNewer = errors.New("the catalog was changed by a newer version of weedd, and this version cannot read it; upgrade this node")

// Decode reads what Encode wrote. The error is ErrNewer unless the command is of exactly one kind that this build
// knows.
func Decode(b []byte) (Command, error) {
	cmd, err := decodeStrict[Command](b)
	if err != nil {
		return cmd, fmt.Errorf("decode command: %w", err)
	}
	known := 0
	for _, set := range []bool{cmd.Found != nil, cmd.Keys != nil, cmd.Grow != nil, cmd.Change != nil, cmd.Delete != nil, cmd.Adopt != nil, cmd.Drain != nil, cmd.Replicate != nil, cmd.TakeOver != nil,
		cmd.PrepareRestore != nil, cmd.Restore != nil, cmd.Metadata != nil, cmd.Use != nil} {
		if set {
			known++
		}
	}
	if known != 1 {
		return cmd, ErrNewer
	}
	return cmd, nil
}

// decodeStrict decodes JSON, and returns ErrNewer if it has a field that T lacks, at any depth. An ignored field
// would be a decision that other masters apply and this one does not. To tell that case from damaged JSON, it
// decodes a refused input again leniently.
func decodeStrict[T any](b []byte) (v T, err error) {
	strict := json.NewDecoder(bytes.NewReader(b))
	strict.DisallowUnknownFields()
	refusal := strict.Decode(&v)
	if refusal == nil && len(bytes.Trim(b[strict.InputOffset():], " \t\r\n")) == 0 { // only white space follows
		return v, nil
	}
	var zero, lenient T
	if err := json.Unmarshal(b, &lenient); err != nil { // b is damaged
		return zero, err
	}
	return v, fmt.Errorf("%w: %w", ErrNewer, refusal)
}

// Apply returns the catalog after cmd, and leaves c as it is. Every command raises the protocol version of the
// catalog to the one that it needs. A refused command changes nothing else.
func (c *Catalog) Apply(cmd Command) (*Catalog, Result) {
	if v := cmd.Version(); v > c.version {
		newer := *c
		newer.version = v
		c = &newer
	}
	next := *c
	var res Result
	switch {
	case cmd.Found != nil:
		res = next.found(*cmd.Found)
	case cmd.Keys != nil:
		res = next.reserveKeys(*cmd.Keys)
	case cmd.Grow != nil:
		res = next.grow(*cmd.Grow)
	case cmd.Change != nil:
		res = next.applyBatch(*cmd.Change)
	case cmd.Delete != nil:
		next.delete(*cmd.Delete)
	case cmd.Adopt != nil:
		res = next.adopt(*cmd.Adopt)
	case cmd.Drain != nil:
		res = next.drain(*cmd.Drain)
	case cmd.Replicate != nil:
		res = next.replicate(*cmd.Replicate)
	case cmd.TakeOver != nil:
		res = next.takeOver(*cmd.TakeOver)
	case cmd.PrepareRestore != nil:
		res = next.prepareRestore(*cmd.PrepareRestore)
	case cmd.Restore != nil:
		res = next.restore(*cmd.Restore)
	case cmd.Metadata != nil:
		res = next.changeMetadata(*cmd.Metadata)
	case cmd.Use != nil: // its only effect is the version, which was raised above
	default:
		res.Err = ErrNewer
	}
	if res.Err != nil {
		return c, res
	}
	return &next, res
}

func (c *Catalog) found(cmd Found) Result {
	if c.cluster != "" && c.cluster != cmd.Cluster {
		return Result{Err: fmt.Errorf("%w: the cluster already has the id %s, not %s", volume.ErrExists, c.cluster, cmd.Cluster)}
	}
	c.cluster = cmd.Cluster
	return Result{}
}

// maxKeyBlock bounds a block, so that no mistake uses up the key space.
const maxKeyBlock = 1 << 32

// reserveKeys grants the next block of keys, and raises the ceiling past it (rule R1). With
// cmd.Above, the ceiling first jumps far above that key.
func (c *Catalog) reserveKeys(cmd Keys) Result {
	if cmd.Above != 0 {
		from := max(c.ceiling, cmd.Above+1)
		if overflows := from+keysAhead < from; overflows || cmd.Above > LastRaisingKey {
			return Result{Err: fmt.Errorf("%w: cannot skip the keys up to %d", volume.ErrBadRequest, cmd.Above)}
		}
		c.ceiling = from + keysAhead
	}
	overflows := uint64(c.ceiling)+cmd.Count < cmd.Count
	if cmd.Count == 0 || cmd.Count > maxKeyBlock || overflows {
		return Result{Err: fmt.Errorf("%w: cannot reserve a block of %d keys", volume.ErrBadRequest, cmd.Count)}
	}
	b := Block{From: c.ceiling, To: c.ceiling + volume.Key(cmd.Count)}
	c.ceiling = b.To
	return Result{Keys: b}
}

// grow adds the entries of new volumes, with the next free ids above cmd.Above, in state new.
// The ids that it skips were never ours, so a foreign volume with such an id can still be
// adopted.
func (c *Catalog) grow(cmd Grow) Result {
	var created []*volume.Entry
	c.maxVolume = max(c.maxVolume, cmd.Above)
	for _, v := range cmd.Volumes {
		e := &volume.Entry{Volume: c.maxVolume + 1, Spec: v.Spec, State: volume.StateNew, Epoch: 1, Version: 1,
			Primary: v.Primary, InSync: sortHolders(v.Holders), Born: cmd.Born}
		if e.Volume == 0 { // the id has wrapped around
			return Result{Err: fmt.Errorf("%w: all volume ids are used up", volume.ErrNoSpace)}
		}
		if err := checkEntry(e); err != nil {
			return Result{Err: err}
		}
		c.maxVolume = e.Volume
		created = append(created, e)
	}
	c.volumes = append(slices.Clip(c.volumes), created...) // ids only rise, so the order holds
	return Result{Entries: created}
}

// applyBatch applies each change of cmd that the rules allow, and returns the outcome of each. It copies the
// list of volumes before the first change, because earlier catalogs share it.
func (c *Catalog) applyBatch(cmd Batch) Result {
	var res Result
	shared := true // the list is still that of the last catalog
	for _, ch := range cmd.Changes {
		e, err := c.applyChange(ch)
		if err == nil {
			if shared {
				c.volumes = slices.Clone(c.volumes)
				shared = false
			}
			i, _ := c.find(e.Volume)
			c.volumes[i] = e
		}
		res.Entries = append(res.Entries, e)
		res.Errs = append(res.Errs, err)
	}
	return res
}

// applyChange checks one change against the rules, and returns the resulting entry. The rules assume that the old
// entry is right about the copies in sync. After a recovery or their loss it is not, and resolveUnsure decides
// instead.
func (c *Catalog) applyChange(ch Change) (*volume.Entry, error) {
	old, ok := c.Volume(ch.Next.Volume)
	if !ok {
		return nil, fmt.Errorf("%w: volume %d", volume.ErrNoVolume, ch.Next.Volume)
	}
	if old.Version != ch.Version {
		return nil, fmt.Errorf("%w: volume %d is at version %d, epoch %d; expected version %d", volume.ErrStale, old.Volume, old.Version, old.Epoch, ch.Version)
	}
	if old.Unsure || ch.choosesByReports() {
		ch.Next = withoutFork(ch.Next) // choosing a copy anew also ends a fork
		return resolveUnsure(old, ch)
	}
	next := normalizedSuccessor(old, ch.Next)
	if err := cmp.Or(carryOverRestoring(old, &next), checkEntry(&next)); err != nil {
		return nil, err
	}
	check := checkTransition
	switch {
	case ch.Rewrite:
		check = checkRewrite
	case ch.CancelCoding:
		check = checkCancelledCoding
	}
	if err := cmp.Or(check(old, &next, ch.By), checkForkUnchanged(old, &next)); err != nil {
		return nil, err
	}
	advanceEpoch(old, &next, ch.Renew)
	return &next, nil
}

// normalizedSuccessor returns next as the version after old. Fields that a change may not set are taken from
// old, and lists are sorted, so that all masters have the same bytes.
func normalizedSuccessor(old *volume.Entry, next volume.Entry) volume.Entry {
	next.Unsure = false
	next.Born, next.Sources = old.Born, old.Sources
	carryOverReplication(old, &next)
	next.Epoch, next.Compacted = old.Epoch, old.Compacted
	next.Version = old.Version + 1
	next.InSync, next.Joining = sortHolders(next.InSync), sortHolders(next.Joining)
	hasLeft := func(h volume.Holder) bool { return !slices.Contains(next.InSync, h) }
	next.Leaving = sortHolders(slices.DeleteFunc(slices.Clone(next.Leaving), hasLeft))
	next.Coding = sortCoding(next.Coding)
	return next
}

// advanceEpoch begins a new epoch in next if renew is set, or if the primary, the copies in sync or the
// generation differ from those of old.
func advanceEpoch(old, next *volume.Entry, renew bool) {
	// An operator has ended a fork. After this jump the copies that differ can no longer overrule the primary.
	if old.Fork != nil && next.Fork == nil {
		next.Epoch += volume.EpochsAhead
	}
	if renew || next.Primary != old.Primary || next.Generation != old.Generation || !slices.Equal(next.InSync, old.InSync) {
		next.Epoch++
	}
	if next.Generation != old.Generation {
		next.Compacted = next.Epoch // the epoch in which the new generation begins
	}
}

// delete removes the entries of volumes, and remembers their ids. A copy that turns up later is then deleted too, or
// with Forget set aside.
func (c *Catalog) delete(cmd Delete) {
	deleted := map[volume.ID]bool{}
	for _, id := range cmd.Volumes {
		deleted[id] = true
	}
	var remaining, removed []*volume.Entry
	var ranges []idRange
	for _, e := range c.volumes {
		if deleted[e.Volume] {
			ranges = append(ranges, idRange{e.Volume, e.Volume})
			removed = append(removed, e)
		} else {
			remaining = append(remaining, e)
		}
	}
	c.endLives(removed)
	c.volumes = remaining
	if cmd.Forget {
		c.forgotten = mergeRanges(c.forgotten, ranges)
	} else {
		c.deleted = mergeRanges(c.deleted, ranges)
	}
}

// mergeRanges returns the union of two lists of ranges, sorted, in a new slice. Ranges that overlap or touch
// become one.
func mergeRanges(ranges, more []idRange) []idRange {
	all := slices.Concat(ranges, more)
	slices.SortFunc(all, func(a, b idRange) int { return cmp.Compare(a.From, b.From) })
	var out []idRange
	for _, r := range all {
		if n := len(out); n > 0 && r.From <= out[n-1].To+1 {
			out[n-1].To = max(out[n-1].To, r.To)
			continue
		}
		out = append(out, r)
	}
	return out
}

// sortHolders returns a sorted copy of hs. An empty list becomes nil, so that a catalog
// equals the one read back from its snapshot.
func sortHolders(hs []volume.Holder) []volume.Holder {
	return slices.SortedFunc(slices.Values(hs), volume.Holder.Compare)
}

// checkEntry checks what holds for every entry, whatever the entry before it was.
func checkEntry(e *volume.Entry) error {
	seen := map[volume.NodeID]volume.Holder{}
	for i, h := range slices.Concat(e.InSync, e.Joining) {
		if h.Node == "" || h.Copy == 0 {
			return fmt.Errorf("%w: volume %d: a holder has no node id or no copy id", volume.ErrBadRequest, e.Volume)
		}
		other, twice := seen[h.Node]
		// A node may have two copies only while a joining one replaces one that is leaving.
		isJoining := i >= len(e.InSync)
		replacesOther := isJoining && slices.Contains(e.Leaving, other) && other.Copy != h.Copy
		if twice && !replacesOther {
			return fmt.Errorf("%w: volume %d: node %s is listed twice", volume.ErrBadRequest, e.Volume, h.Node)
		}
		seen[h.Node] = h
	}
	if !volume.HasNode(e.InSync, e.Primary) {
		return fmt.Errorf("%w: volume %d: primary %q is not in sync", volume.ErrBadRequest, e.Volume, e.Primary)
	}
	switch e.State {
	case volume.StateNew, volume.StateOpen, volume.StateFull, volume.StateNoRoom, volume.StateReadOnly, volume.StateExpired:
		return cmp.Or(checkCoding(e), checkRestoring(e))
	}
	return fmt.Errorf("%w: volume %d: unknown state %q", volume.ErrBadRequest, e.Volume, e.State)
}

// checkTransition checks the step from old to next against the rules for the primary, the copies in sync, the
// state, the shards and the generation. by is the copy that asked for it. The primary is compared by its node, so
// a copy that moves between two directories of that node may stay the primary.
// daemon/docs/internals/REPLICATION.md explains why that is safe.
func checkTransition(old, next *volume.Entry, by volume.Holder) error {
	refuse := func(rule, why string) error {
		return fmt.Errorf("%w: volume %d: %s (rule %s)", volume.ErrBadRequest, old.Volume, why, rule)
	}
	if !volume.HasNode(old.InSync, next.Primary) {
		return refuse("R7", fmt.Sprintf("node %s was not in sync and cannot become the primary", next.Primary))
	}
	addsCopy := false
	for _, h := range next.InSync {
		if slices.Contains(old.InSync, h) {
			continue
		}
		addsCopy = true
		if !slices.Contains(old.Joining, h) {
			return refuse("R9", fmt.Sprintf("copy %s on node %s did not join first", h.Copy, h.Node))
		}
	}
	if addsCopy {
		primary, _, _ := old.Holder(old.Primary)
		if by != primary || next.Primary != old.Primary {
			return refuse("R9", "only the primary may request that a copy be marked in sync")
		}
	}
	if old.State != volume.StateNew && next.State == volume.StateNew {
		return refuse("R6", "a volume cannot become new again")
	}
	if old.Adopted() && next.State == volume.StateOpen {
		return refuse("R15", "an adopted volume cannot be opened for new file ids")
	}
	if err := checkCodingTransition(old, next, refuse); err != nil {
		return err
	}
	if next.Generation != old.Generation {
		return checkCompaction(old, next, by, refuse)
	}
	return nil
}

// checkCompaction checks the switch to compacted files. These are of the next generation, all
// copies in sync have them ready, and nothing else changes in the same step.
func checkCompaction(old, next *volume.Entry, by volume.Holder, refuse func(rule, why string) error) error {
	primary, _, _ := old.Holder(old.Primary)
	switch {
	case by != primary:
		return refuse("R13", "only the primary may request a new generation")
	case next.Generation != old.Generation+1:
		return refuse("R13", fmt.Sprintf("generation %d does not follow %d", next.Generation, old.Generation))
	case len(old.Joining) > 0 || len(next.Joining) > 0:
		return refuse("R13", "a joining copy still has the old files")
	case next.Primary != old.Primary || next.State != old.State || !slices.Equal(next.InSync, old.InSync):
		return refuse("R13", "nothing else may change together with the generation")
	}
	return nil
}

// snapshot is the catalog's form on disk. Format is the catalog's Version, so that a build
// refuses a snapshot that it could read only in part. A new field here must result from a
// command, or a command's field, that is listed in laterFeatures, and must be omitted
// while it is empty. So a cluster that has used nothing new can be downgraded to the previous
// version.
type snapshot struct {
	Format    int             `json:"format"`
	Cluster   string          `json:"cluster"`
	Ceiling   volume.Key      `json:"ceiling"`
	MaxVolume volume.ID       `json:"max_volume"`
	Deleted   []idRange       `json:"deleted,omitempty"`
	Forgotten []idRange       `json:"forgotten,omitempty"`
	Volumes   []*volume.Entry `json:"volumes,omitempty"`
	Drains    []Drain         `json:"drains,omitempty"`
	Waived    []volume.NodeID `json:"waived,omitempty"`

	Replications []Replication `json:"replications,omitempty"`
	Inherited    Inherited     `json:"inherited,omitzero"`
	RestoredFrom []string      `json:"restored_from,omitempty"`
	Lives        []life        `json:"lives,omitempty"`
	Metadata     Metadata      `json:"names,omitzero"`

	EncryptionKey string `json:"encryption_key,omitempty"`
}

// Write writes the catalog for Read.
func (c *Catalog) Write(w io.Writer) error {
	err := json.NewEncoder(w).Encode(snapshot{int(c.version), c.cluster, c.ceiling, c.maxVolume, c.deleted, c.forgotten, c.volumes, c.drains, c.waived, c.replications, c.inherited, c.restoredFrom, c.lives, c.metadata, c.encryptionKey})
	if err != nil {
		return fmt.Errorf("write catalog snapshot: %w", err)
	}
	return nil
}

// Read reads what Write wrote. The error is ErrNewer if this build does not know all of it.
func Read(r io.Reader) (_ *Catalog, err error) {
	defer volume.Wrap(&err, "read catalog snapshot")
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	s, err := decodeStrict[snapshot](b)
	if s.Format > cluster.ProtocolVersion { // checked before err, because it explains an unknown field
		err = fmt.Errorf("%w: the catalog uses protocol version %d, this build supports up to %d", ErrNewer, s.Format, cluster.ProtocolVersion)
	}
	if err != nil {
		return nil, err
	}
	if err := s.check(); err != nil {
		return nil, err
	}
	return &Catalog{
		version: uint8(s.Format), cluster: s.Cluster, ceiling: s.Ceiling, maxVolume: s.MaxVolume,
		deleted: s.Deleted, forgotten: s.Forgotten, volumes: s.Volumes, drains: s.Drains, waived: s.Waived,
		replications: s.Replications, inherited: s.Inherited, restoredFrom: s.RestoredFrom, lives: s.Lives, metadata: s.Metadata,
		encryptionKey: s.EncryptionKey,
	}, nil
}

// check refuses a snapshot that no commands can produce. A master that went on with it
// would give out keys or ids twice.
func (s *snapshot) check() error {
	if s.Format < 1 {
		return fmt.Errorf("invalid format %d", s.Format)
	}
	if s.Ceiling == 0 {
		return errors.New("the key ceiling is missing")
	}
	var last volume.ID
	for _, e := range s.Volumes {
		if e == nil || e.Volume <= last || e.Volume > s.MaxVolume {
			return fmt.Errorf("volumes out of order after volume %d, or above the highest volume id %d", last, s.MaxVolume)
		}
		if err := checkEntry(e); err != nil {
			return err
		}
		last = e.Volume
	}
	return errors.Join(checkDrains(s.Drains), checkReplications(s.Replications), checkRestored(s.RestoredFrom, s.Lives), s.Metadata.check())
}
