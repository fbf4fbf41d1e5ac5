package catalog

import (
	"slices"

	"weedd/volume"
)

// Feature is a kind of command, or a field of one, that was added after protocol version 1.
// Older masters stop when they read it, so it is proposed only once all masters know it.
type Feature struct {
	Name    string             // as JSON has it: "drain", "grow.born"
	Version uint8              // the protocol version that introduced it
	What    string             // what waits for it, for people: "draining a node"
	UsedBy  func(Command) bool // reports whether a command has it
}

// laterFeatures lists all of them. Version 1 knows everything else; a test checks that against the
// names that version 1 had. daemon/docs/reference/COMPATIBILITY.md explains how to add something.
var laterFeatures = []Feature{
	{"change.changes.next.coding", 2, "erasure-coding volumes", anyNextEntry(func(e volume.Entry) bool { return e.Coding != nil })},
	{"change.changes.next.form", 2, "choosing between copies and shards for a volume", anyNextEntry(func(e volume.Entry) bool { return e.Form != "" })},
	{"change.changes.next.leaving", 2, "moving volumes to disks with more free space", anyNextEntry(func(e volume.Entry) bool { return len(e.Leaving) > 0 })},
	{"change.changes.rewrite", 3, "compacting volumes straight from their shards", func(c Command) bool {
		return c.Change != nil && slices.ContainsFunc(c.Change.Changes, func(ch Change) bool { return ch.Rewrite })
	}},
	{"change.changes.rewind", 3, "promoting a copy that missed a compaction", func(c Command) bool {
		return c.Change != nil && slices.ContainsFunc(c.Change.Changes, func(ch Change) bool { return ch.Rewind })
	}},
	{"replicate", 2, "changing how many copies volumes have", func(c Command) bool { return c.Replicate != nil }},
	{"change.changes.next.super", 2, "changing how many copies volumes have", anyNextEntry(func(e volume.Entry) bool { return e.Super != nil })},
	{"change.changes.next.before", 2, "changing how many copies volumes have", anyNextEntry(func(e volume.Entry) bool { return e.Before != nil })},
	{"change.changes.next.fork", 3, "merging copies that differ after a host was restored", anyNextEntry(func(e volume.Entry) bool { return e.Fork != nil })},
	{"keys.above", 3, "skipping keys that a restored master has forgotten", func(c Command) bool { return c.Keys != nil && c.Keys.Above != 0 }},
	{"take_over", 3, "taking over the volumes of a lost cluster", func(c Command) bool { return c.TakeOver != nil }},
	{"prepare_restore", RestoreVersion, "restoring a backup", func(c Command) bool { return c.PrepareRestore != nil }},
	{"restore", RestoreVersion, "restoring a backup", func(c Command) bool { return c.Restore != nil }},
	{"change.changes.next.restoring", RestoreVersion, "restoring a backup", anyNextEntry(func(e volume.Entry) bool { return e.Restoring != nil })},
	{"change.changes.next.origin", RestoreVersion, "restoring a backup", anyNextEntry(func(e volume.Entry) bool { return e.Origin != "" })},
	{"change.changes.next.abandoned", RestoreVersion, "restoring a backup", anyNextEntry(func(e volume.Entry) bool { return len(e.Abandoned) > 0 })},
	{"names", MetadataVersion, "buckets and objects of S3", func(c Command) bool { return c.Metadata != nil }},
	{"restore.volumes.reuse", ReuseVersion, "restoring into a cluster that has stored something", func(c Command) bool {
		return c.Restore != nil && slices.ContainsFunc(c.Restore.Volumes, func(v RestoredVolume) bool { return v.Reuse })
	}},
	{"use", 4, "repairing and accepting losses of S3", func(c Command) bool { return c.Use != nil }},
	{"names.encryption_key", 4, "encrypting the objects of S3", func(c Command) bool { return c.Metadata != nil && c.Metadata.EncryptionKey != "" }},
	{"change.changes.cancel_coding", 5, "cancelling the erasure coding of a volume that lacks copies", func(c Command) bool {
		return c.Change != nil && slices.ContainsFunc(c.Change.Changes, func(ch Change) bool { return ch.CancelCoding })
	}},
}

// RestoreVersion is the first protocol version whose masters and volume servers know restores.
const RestoreVersion = 3

// ReuseVersion is the first protocol version whose masters know RestoredVolume.Reuse.
const ReuseVersion = 4

// anyNextEntry returns a function that reports whether has holds for any entry in a Change.
func anyNextEntry(has func(volume.Entry) bool) func(Command) bool {
	return func(cmd Command) bool {
		return cmd.Change != nil && slices.ContainsFunc(cmd.Change.Changes, func(ch Change) bool { return has(ch.Next) })
	}
}

// Version returns the lowest protocol version that knows all of cmd.
func (cmd Command) Version() uint8 {
	v := uint8(1)
	if cmd.Use != nil {
		v = cmd.Use.Version
	}
	for _, l := range laterFeatures {
		if l.Version > v && l.UsedBy(cmd) {
			v = l.Version
		}
	}
	return v
}

// BlockedFeatures lists the features that cannot be used yet, each once. allows returns an error
// for a version that cannot be used.
func BlockedFeatures(allows func(version uint8) error) (waits []Feature) {
	for _, l := range laterFeatures {
		listed := slices.ContainsFunc(waits, func(w Feature) bool { return w.What == l.What })
		if !listed && allows(l.Version) != nil {
			waits = append(waits, l)
		}
	}
	return waits
}

// Version returns the highest protocol version of all commands applied so far, refused ones
// included. Masters with a lower version can read neither the log nor a snapshot.
func (c *Catalog) Version() uint8 { return c.version }
