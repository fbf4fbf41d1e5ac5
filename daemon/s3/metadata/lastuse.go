package metadata

import (
	"slices"
	"time"
)

// LastUseVersion is the protocol version from which the names store when access keys are used. Until a cluster uses
// that version for another reason, only its leader's memory has this; see package lastuse.
const LastUseVersion = 5

// LastUse is what is known of the requests of an access key, and of its sessions.
type LastUse struct {
	At    time.Time // the beginning of the hour of the latest; zero if none is known
	Since time.Time // those before may be unknown; zero if all may be
}

// NoteUses stores that access keys were used. It skips those that are gone.
type NoteUses struct {
	Uses []Use
	// Since says that all uses from this time on are stored now, and that each later one will be. Only the first
	// counts. It is zero while more are to come.
	Since time.Time
}

// Use says that an access key was used in an hour.
type Use struct {
	AccessKey string
	At        time.Time
}

func noteUses(w *writer, c *NoteUses) {
	if w.state.UsesSince.IsZero() {
		w.state.UsesSince = c.Since
	}
	for _, use := range c.Uses {
		if _, _, found := w.keyByAccessKey(use.AccessKey); !found {
			continue
		}
		row := textKey(lastUseTable, use.AccessKey)
		if last, _ := get[LastUse](w.reader, row); use.At.After(last.At) {
			put(w, row, LastUse{At: use.At, Since: last.Since})
		}
	}
}

// carryUses forgets the uses of the access keys that key has lost. Of those that it has gained, earlier uses are
// unknown: they may come from a backup.
func carryUses(w *writer, old, key Key) {
	before, after := old.AllAccessKeys(), key.AllAccessKeys()
	for _, a := range before {
		if a.ID != "" && !slices.ContainsFunc(after, hasID(a.ID)) {
			w.batch.Delete(textKey(lastUseTable, a.ID))
		}
	}
	if w.state.UsesSince.IsZero() { // older releases may read these rows
		return
	}
	for _, a := range after {
		if a.ID != "" && !slices.ContainsFunc(before, hasID(a.ID)) {
			put(w, textKey(lastUseTable, a.ID), LastUse{Since: w.state.Now})
		}
	}
}

// doubtUses notes that the names may have lost entries, and so uses.
func (s *state) doubtUses() {
	if !s.UsesSince.IsZero() {
		s.UsesSince = s.Now
	}
}

// StoresUses reports whether the rows claim to have all uses. Each leader must then go on to store them.
func StoresUses(table Reader) (bool, error) {
	r := &reader{table: table}
	s := r.state()
	return !s.UsesSince.IsZero(), r.err
}

// lastUses returns what is stored of the access keys of the named key, or with "" of all keys.
func lastUses(r *reader, name string) Answer {
	var keys []Key
	if name == "" {
		keys = listKeys(r, KeyPage{WithoutTags: true}).Keys
	} else if key, found := r.keyByName(name); found {
		keys = []Key{key}
	}
	return Answer{LastUses: usesOf(r, keys)}
}

func usesOf(r *reader, keys []Key) map[string]LastUse {
	uses, since := map[string]LastUse{}, r.state().UsesSince
	for _, key := range keys {
		for _, a := range key.AccessKeys() {
			use, _ := get[LastUse](r, textKey(lastUseTable, a.ID))
			if since.After(use.Since) {
				use.Since = since
			}
			uses[a.ID] = use
		}
	}
	return uses
}
