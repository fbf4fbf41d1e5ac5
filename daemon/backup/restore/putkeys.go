package restore

import (
	"context"
	"fmt"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// putKeys stores keys of the backup; present has the store's by name. A key waits while another has one of its access keys,
// since that one may be replaced too.
func (r *settingsRestore) putKeys(ctx context.Context, puts []metadata.PutKey, present map[string]metadata.Key) error {
	holders := holders{}
	for _, k := range present {
		holders.replace(metadata.Key{}, k)
	}
	for before := -1; len(puts) != before; {
		var waiting []metadata.PutKey
		for _, put := range puts {
			if holders.takenOf(put.Key) != "" {
				waiting = append(waiting, put)
				continue
			}
			isStored, err := r.putKey(ctx, put, present[put.Key.Name])
			if err != nil {
				return fmt.Errorf("key %s: %w", put.Key.Name, err)
			}
			if isStored {
				holders.replace(present[put.Key.Name], put.Key)
			}
		}
		before, puts = len(puts), waiting
	}
	for _, put := range puts {
		id := holders.takenOf(put.Key)
		r.leaveOut(put.Key.Name, "was refused: its access key %s belongs to key %s here; if that can do without it: weedd s3 key access remove %[2]s %[1]s, and restore with --replace-key %[3]s", id, holders[id], put.Key.Name)
	}
	return nil
}

// holders has the name of the key for each access key of the store.
type holders map[string]string

func (h holders) replace(old, key metadata.Key) {
	for _, a := range old.AllAccessKeys() {
		delete(h, a.ID)
	}
	for _, a := range key.AllAccessKeys() {
		h[a.ID] = key.Name
	}
}

// takenOf returns an access key of k that another key has, or "".
func (h holders) takenOf(k metadata.Key) string {
	for _, a := range k.AllAccessKeys() {
		if holder, isTaken := h[a.ID]; isTaken && holder != k.Name {
			return a.ID
		}
	}
	return ""
}

// leaveOut reports why a key of the backup is not stored. The store's key of that name gets none of its rights.
func (r *settingsRestore) leaveOut(name, format string, args ...any) {
	r.namesakes[name] = r.keys[name]
	r.report.Problems = append(r.report.Problems, "key "+name+" "+fmt.Sprintf(format, args...))
}

// putKey stores a key of the backup; present is zero if the store has none of its name. The key's rights
// return with it, unless only its secret had changed.
func (r *settingsRestore) putKey(ctx context.Context, put metadata.PutKey, present metadata.Key) (isStored bool, _ error) {
	k := put.Key
	for _, a := range k.AllAccessKeys() {
		if a.Sealed != "" {
			r.leaveOut(k.Name, "is left out: its secret was encrypted with the encryption key %s, and cannot be decrypted", a.Sealed.Key())
			return false, nil
		}
	}
	foreign := r.shared.foreignOf(k)
	put.Key.Disabled = k.Disabled || len(foreign) > 0
	put.Policies = r.saved[k.Name].Policies
	put.Whole = k.IsNewerThanVersion4() || present.IsNewerThanVersion4() // otherwise it would needlessly rule out a downgrade
	err := r.do(ctx, metadata.Command{PutKey: &put})
	if !put.Replace && s3error.CodeOf(err) == s3error.EntityAlreadyExists { // the answer to an earlier attempt may be lost
		if answer, failed := r.store.Ask(ctx, metadata.Query{Secret: &k.AccessKey}); failed == nil && answer.Key.Name == k.Name && answer.Key.Secret == k.Secret {
			err = nil
		}
	}
	if err != nil && !concernsOneObject(err) {
		return false, err
	}
	if err != nil {
		r.leaveOut(k.Name, "was refused: %v", err)
		return false, nil
	}
	r.keys[k.Name], r.added[k.Name] = true, !present.Created.Equal(k.Created)
	r.report.Keys++
	r.report.Warnings = append(r.report.Warnings, metadata.DenialWarnings(k.Name, put.Policies)...)
	if put.Key.Disabled != k.Disabled {
		r.noteOtherRights("key " + k.Name)
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("key %s is restored disabled, because it would have other rights than in the backup, by %s; "+
			"to give it the backup's, restore with --replace-key %[1]s --replace-%[3]s; if it may have those here: weedd s3 key enable %[1]s",
			k.Name, strings.Join(foreign, " and by "), strings.Join(foreign, " --replace-")))
	}
	return true, nil
}
