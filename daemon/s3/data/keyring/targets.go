package keyring

import (
	"context"
	"fmt"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
)

// openTarget gives t its plain secret, if that is sealed.
func (s secrets) openTarget(t *metadata.Target) (err error) {
	if t.Sealed == "" {
		return nil
	}
	if t.Secret, err = s.keys().OpenSecret(t.Sealed, t.SealOwner()); err != nil {
		return fmt.Errorf("open the secret of target %q: %w", t.Name, err)
	}
	return nil
}

// sealTarget replaces the secret of t by one that is sealed with the active key, if there are both.
func (s secrets) sealTarget(ctx context.Context, t *metadata.Target) error {
	t.Sealed = ""
	if t.Secret == "" {
		return nil
	}
	active, err := activeKey(ctx, s.store)
	if err != nil || active.IsZero() {
		return err
	}
	if err := metadata.CheckTarget(*t); err != nil { // Apply will not see the secret
		return err
	}
	sealer, err := s.keys().Get(active)
	if err != nil {
		return fmt.Errorf("seal the secret of target %q: %w", t.Name, err)
	}
	t.Secret, t.Sealed = "", sealer.SealSecret(t.Secret, t.SealOwner())
	return nil
}

// resealTargets is ResealSecrets for targets.
func resealTargets(ctx context.Context, store metadata.Store, active seal.KeyID) (sealed int, unopened []string, err error) {
	targets, err := metadata.ListTargets(ctx, store)
	if err != nil {
		return 0, nil, err
	}
	for _, listed := range targets {
		answer, err := store.Ask(ctx, metadata.Query{Caller: admin, TargetSecret: new(listed.Ref())})
		switch {
		case err != nil && answer.Target != nil:
			unopened = append(unopened, listed.SealOwner())
			continue
		case err == nil && (answer.Target.Secret == "" || answer.Target.Sealed.Key() == active):
			continue
		case err == nil:
			_, err = store.Do(ctx, metadata.Command{Caller: admin, ResealTarget: answer.Target})
		}
		if err == nil {
			sealed++
		} else if s3error.CodeOf(err) != s3error.NoSuchEntity { // it was removed or changed meanwhile
			return sealed, unopened, err
		}
	}
	return sealed, unopened, nil
}
