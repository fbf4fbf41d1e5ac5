package s3admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/web"
)

// EncryptionPath shows the keys of encryption, and chooses the active one.
const EncryptionPath = "/cluster/s3/encryption"

// Encryption is the response to a GET or a POST of EncryptionPath.
type Encryption struct {
	ActiveKey  seal.KeyID   `json:"active_key,omitzero"`   // zero while encryption is off
	NeededKeys []seal.KeyID `json:"needed_keys,omitempty"` // that one, and all that blobs or secrets are encrypted with
	Masters    []MasterKeys `json:"masters,omitempty"`
	Changed    bool         `json:"changed,omitempty"` // by this POST

	// Sealed and Plain count trash and garbage too, until it is collected.
	Sealed []KeyUse `json:"sealed,omitempty"`
	Plain  PlainUse `json:"plain"`
	// TrashUntil is when the last object that is in the trash now expires. No reseal reaches it there.
	TrashUntil time.Time `json:"trash_until,omitzero"`
}

// KeyUse is a metadata.KeyUse in JSON.
type KeyUse struct {
	ID      seal.KeyID `json:"key"`
	Blobs   int64      `json:"blobs"`
	Bytes   int64      `json:"bytes"`
	Secrets int64      `json:"secrets"`
}

// PlainUse counts what no key has encrypted. The number of those blobs is not known.
type PlainUse struct {
	Bytes   int64 `json:"bytes"`
	Secrets int64 `json:"secrets"`
}

// MasterKeys is the keys that one master has.
type MasterKeys struct {
	Address string       `json:"address"`
	Keys    []seal.KeyID `json:"keys,omitempty"`    // in the order of its file
	Trouble string       `json:"trouble,omitempty"` // why its file may have others, as in "does not answer"
}

// KeyChoice is the body of a POST to EncryptionPath.
type KeyChoice struct {
	Key seal.KeyID `json:"key,omitzero"` // zero for the last one in the masters' files
}

// Masters is the masters as the holders of what each has for itself.
type Masters interface {
	// AskForKeys has each master read its file. It also returns those that do not answer.
	AskForKeys(ctx context.Context) []MasterKeys
	// RememberKey records the active key where a loss of the metadata does not reach.
	RememberKey(ctx context.Context, id seal.KeyID) error
	// AskForSignIns also returns the masters that do not answer.
	AskForSignIns(ctx context.Context) []MasterSignIns
}

func (s server) encryptionRoutes() []web.Route {
	return []web.Route{
		{Method: http.MethodGet, Path: EncryptionPath, Handle: withoutBody(s.encryption)},
		{Method: http.MethodPost, Path: EncryptionPath, Handle: withBody(s.useKey)},
	}
}

func (s server) encryption(ctx context.Context) (Encryption, error) {
	a, err := s.ask(ctx, metadata.Query{Summary: new(struct{})})
	if err != nil {
		return Encryption{}, err
	}
	list, err := metadata.ListKeys(ctx, s.store, callerOf(ctx), metadata.KeyPage{WithoutTags: true})
	if err != nil {
		return Encryption{}, err
	}
	state := Encryption{ActiveKey: a.Summary.ActiveKey, NeededKeys: a.Summary.NeededKeys(), Masters: s.Masters.AskForKeys(ctx)}
	state.Plain = PlainUse{Bytes: a.Summary.PlainBytes(), Secrets: a.Summary.Keys + a.Summary.TargetSecrets}
	for _, key := range list.Keys {
		state.Plain.Secrets += int64(len(key.Further))
	}
	for _, use := range a.Summary.KeysInUse {
		state.Sealed = append(state.Sealed, KeyUse(use))
		state.Plain.Secrets -= use.Secrets
	}
	if a.Summary.Trash.Usage.Objects > 0 {
		state.TrashUntil, err = s.endOfTrash(ctx)
	}
	return state, err
}

// endOfTrash returns when the last object that is in the trash now expires.
func (s server) endOfTrash(ctx context.Context) (end time.Time, _ error) {
	for page := (metadata.Page{}); ; {
		a, err := s.ask(ctx, metadata.Query{Trashes: &page})
		if err != nil {
			return end, err
		}
		for _, t := range a.Trashes {
			page.After = t.Bucket
			if t.Usage.Objects > 0 {
				end = slices.MaxFunc([]time.Time{end, t.Newest.Add(a.Summary.Trash.Lasts), t.Brake.Until}, time.Time.Compare)
			}
		}
		if !a.More {
			return end, nil
		}
	}
}

// useKey makes a key the active one, once every master has it (rule N17). It needs none of the keys
// before, so it also works after their loss.
func (s server) useKey(ctx context.Context, choice KeyChoice) (Encryption, error) {
	before, err := s.encryption(ctx)
	if err != nil {
		return Encryption{}, err
	}
	id := choice.Key
	if id.IsZero() {
		if id, err = lastKey(before.Masters); err != nil {
			return Encryption{}, err
		}
	}
	if id != before.ActiveKey {
		if err := checkAllHave(id, before.Masters); err != nil {
			return Encryption{}, err
		}
		if err := s.do(ctx, metadata.Command{UseKey: &metadata.UseKey{ID: id}}); err != nil {
			return Encryption{}, err
		}
	}
	if err := s.Masters.RememberKey(ctx, id); err != nil {
		return Encryption{}, fmt.Errorf("%w: key %s is active, but the masters have yet to record that; repeat the command: %v", volume.ErrUnavailable, id, err)
	}
	after, err := s.encryption(ctx)
	after.Changed = id != before.ActiveKey
	return after, err
}

// lastKey returns the key with which the masters' files end.
func lastKey(masters []MasterKeys) (last seal.KeyID, _ error) {
	for _, m := range masters {
		if len(m.Keys) == 0 {
			continue
		}
		own := m.Keys[len(m.Keys)-1]
		if !last.IsZero() && own != last {
			return last, refuseKey("the masters' files end with different keys; make them equal, or name an id", masters)
		}
		last = own
	}
	if last.IsZero() {
		return last, refuseKey("no master has a key; put the same file on all, and name it in s3.encryption_key", masters)
	}
	return last, nil
}

func checkAllHave(id seal.KeyID, masters []MasterKeys) error {
	has := func(m MasterKeys) bool { return m.Trouble == "" && slices.Contains(m.Keys, id) }
	lacking := slices.DeleteFunc(slices.Clone(masters), has)
	if len(lacking) > 0 || len(masters) == 0 {
		return refuseKey(fmt.Sprintf("key %s is not used until every master has it in the file of s3.encryption_key", id), lacking)
	}
	return nil
}

// refuseKey returns the reason as an error, with a line for each of the masters.
func refuseKey(reason string, masters []MasterKeys) error {
	lines := []string{reason}
	for _, m := range masters {
		lines = append(lines, "  "+m.String())
	}
	return fmt.Errorf("%w: %s", volume.ErrBadRequest, strings.Join(lines, "\n"))
}

func (m MasterKeys) String() string {
	switch {
	case m.Trouble != "":
		return fmt.Sprintf("master %s %s", m.Address, m.Trouble)
	case len(m.Keys) == 0:
		return fmt.Sprintf("master %s has no key", m.Address)
	}
	return fmt.Sprintf("master %s has %s", m.Address, strings.Join(seal.Texts(m.Keys), ", "))
}
