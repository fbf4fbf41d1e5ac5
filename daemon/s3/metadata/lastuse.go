package metadata

import (
	"slices"
	"time"
)

// LastUseVersion is the protocol version since which the last use of each access key is stored. Until a cluster needs
// that version for another reason, the uses are only in its leader's memory; see package lastuse.
const LastUseVersion = 5

// LastUse is what is known of the requests of an access key, and of its sessions.
type LastUse struct {
	At    time.Time // the beginning of the hour of the latest request; zero if none is known
	Since time.Time // all requests since then are known; zero if there is no such time
}

// NoteUses stores that access keys were used. It skips those that are gone.
type NoteUses struct {
	Uses []Use
	// Since says that all uses from this time on are stored now, and that each later one will be. The store keeps the
	// first Since that it gets. If the uses take several commands, it is zero in all but the last.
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

// carryUses follows a change from old to key. It deletes the use of each access key that was removed. For each that was
// added, it notes that uses are known only from now on, because it may come from a backup.
func carryUses(w *writer, old, key Key) {
	before, after := old.AllAccessKeys(), key.AllAccessKeys()
	for _, a := range before {
		if a.ID != "" && !slices.ContainsFunc(after, hasID(a.ID)) {
			w.batch.Delete(textKey(lastUseTable, a.ID))
		}
	}
	if w.state.UsesSince.IsZero() { // no uses are stored yet, so the cluster may still downgrade to a release without these rows
		return
	}
	for _, a := range after {
		if a.ID != "" && !slices.ContainsFunc(before, hasID(a.ID)) {
			put(w, textKey(lastUseTable, a.ID), LastUse{Since: w.state.Now})
		}
	}
}

// doubtUses follows a loss of entries, which may have had uses. It notes that uses are known only from now on.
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
