package declaration

import (
	"context"
	"fmt"
	"slices"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// A secret is applied once, so that a restart undoes nothing that an admin has done. But if one host has all masters, a
// secret that only another declaration has replaced may be applied again. With masters on several hosts it may not, since one
// with an older configuration would bring it back. Each time that a secret is applied is a turn, and has its own mark.

// history is the store's marks.
type history []metadata.Mark

// turns returns how often the secret of key has been applied.
func (h history) turns(key *metadata.Key) (n int) {
	for slices.Contains(h, turnMark(key, n+1)) {
		n++
	}
	return n
}

// turnMark says that the secret of key was applied for the nth time.
func turnMark(key *metadata.Key, n int) metadata.Mark {
	first := metadata.KeyMark(key.AccessKey, key.Secret)
	if n == 1 {
		return first
	}
	return metadata.Mark(fmt.Sprintf("again:%d:%s", n, first))
}

// replacedMark says that a declaration has ended the latest turn of the secret of key.
func (h history) replacedMark(key *metadata.Key) metadata.Mark {
	return "replaced:" + turnMark(key, h.turns(key))
}

// isInItsTurn reports whether the secret of a stored key works because it was declared. If its turn has ended, an admin
// has set it since.
func (h history) isInItsTurn(key *metadata.Key) bool {
	return !key.Disabled && !key.Inactive && h.turns(key) > 0 && !slices.Contains(h, h.replacedMark(key))
}

// Replace is for a restore. It reports whether a declared secret takes the place of a stored one, in a store with these
// marks. If so, it returns the marks that record that.
func Replace(marks []metadata.Mark, stored, declared *metadata.Key) (added []metadata.Mark, replaces bool) {
	h := history(marks)
	if h.isInItsTurn(stored) {
		added = append(added, h.replacedMark(stored))
	}
	turns := h.turns(declared)
	if turns == 0 {
		return added, true
	}
	if added == nil || !slices.Contains(h, h.replacedMark(declared)) {
		return nil, false
	}
	return append(added, turnMark(declared, turns+1)), true
}

// declareKey applies the secret of c, if that is new or may return.
func (a *Applier) declareKey(ctx context.Context, c metadata.Command, h history) error {
	turns := h.turns(c.DeclareKey)
	if turns > 0 && !slices.Contains(h, h.replacedMark(c.DeclareKey)) {
		return nil
	}
	replaced, err := a.findReplaced(ctx, c.DeclareKey, h)
	if err != nil {
		return err
	}
	if turns > 0 {
		if replaced == nil {
			return nil
		}
		c.KeyMark = turnMark(c.DeclareKey, turns+1)
	}
	result, err := a.opts.Metadata.Do(ctx, c)
	if result.Declared == "" {
		return err
	}
	a.opts.Note(ctx, metadata.Report{Operation: "PutKey", Event: fmt.Sprintf("S3 key %q got the access key and the secret of the configuration", result.Declared)})
	a.reportOtherAccessKeys(ctx, result.Declared, c.DeclareKey.AccessKey)
	if replaced != nil { // without this mark, the earlier secret merely cannot return
		marks := []metadata.Mark{h.replacedMark(replaced)}
		_, err = a.opts.Metadata.Do(context.WithoutCancel(ctx), metadata.Command{Caller: admin, AddMarks: &marks})
	}
	return err
}

// findReplaced returns the access key, with its secret, whose place the declared one would take. It returns nil
// unless that was declared too, still works, and this host has all masters.
func (a *Applier) findReplaced(ctx context.Context, declared *metadata.Key, h history) (*metadata.Key, error) {
	if len(h) == 0 || !a.opts.IsOnlyHost() {
		return nil, nil
	}
	answer, err := a.opts.Metadata.Ask(ctx, metadata.Query{Secret: &declared.AccessKey})
	if s3error.CodeOf(err) == s3error.InvalidAccessKeyID {
		answer, err = a.askSecretOf(ctx, declared.Name)
	}
	stored := answer.Key // it comes without its secret if that cannot be opened
	switch {
	case s3error.CodeOf(err) == s3error.NoSuchEntity:
		return nil, nil
	case stored == nil:
		return nil, err
	case !h.isInItsTurn(stored):
		return nil, nil
	}
	return stored, nil
}

// askSecretOf asks for the first access key of a key, with its secret.
func (a *Applier) askSecretOf(ctx context.Context, name string) (metadata.Answer, error) {
	answer, err := a.opts.Metadata.Ask(ctx, metadata.Query{Caller: admin, GetKey: &name})
	if err != nil {
		return metadata.Answer{}, err
	}
	return a.opts.Metadata.Ask(ctx, metadata.Query{Secret: &answer.Key.AccessKey})
}
