// Package manage reads and changes keys, named policies and groups, for everything that manages them: the routes for
// admins, IAM, MinIO's API, restores and imports. A change begins again if somebody else's has come between.
package manage

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// Admin is the metadata with the rights of an admin, or of an admin key.
type Admin struct {
	Store  metadata.Store
	Caller metadata.Caller
}

// Admit refuses every caller of an API but an admin key, and refuses the sessions of that too. It returns the key with
// its secret. It sets Caller.Manages only afterwards, because an older leader cannot decode that field. If an admin key
// exists, all masters can.
func Admit(ctx context.Context, store metadata.Store, caller *metadata.Caller, api string) (*metadata.Key, error) {
	signer, err := store.Ask(ctx, metadata.Query{Caller: *caller, Secret: &caller.AccessKey})
	switch {
	case err != nil:
		return nil, err
	case caller.Session != nil:
		return nil, s3error.New(s3error.AccessDenied, "Access denied: temporary credentials cannot call %s. Sign with an admin key itself.", api)
	case !signer.Key.Terms.IsZero():
		return nil, metadata.ErrTermsNoAdmin()
	case !signer.Key.Admin:
		return nil, s3error.New(s3error.AccessDenied, "Access denied: %s needs an admin key, and key %q is none. "+
			"An admin can add one with weedd s3 key add NAME --admin, once all masters have 0.5.0 or later. "+
			"In a new container, WEEDD_S3_ADMIN=true makes the first key one.", api, signer.Key.Name)
	}
	caller.Manages = true
	return signer.Key, nil
}

// Ask answers a query of the caller.
func (a Admin) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	q.Caller = a.Caller
	return a.Store.Ask(ctx, q)
}

// Do carries out a command of the caller.
func (a Admin) Do(ctx context.Context, c metadata.Command) error {
	c.Caller = a.Caller
	_, err := a.Store.Do(ctx, c)
	return err
}

// IsMissing reports whether err says that there is no such key, named policy or group.
func IsMissing(err error) bool { return s3error.CodeOf(err) == s3error.NoSuchEntity }

// RemovalWarning says which denials end with a key, or returns "". A leader before 0.6.0 cannot tell.
func (a Admin) RemovalWarning(ctx context.Context, key string) (string, error) {
	answer, err := a.Ask(ctx, metadata.Query{DeniedIn: &key})
	if isTooOld(err) {
		return "", nil
	}
	if err != nil || len(answer.Buckets) == 0 {
		return "", err
	}
	var names []string
	for _, b := range answer.Buckets {
		names = append(names, b.Name)
	}
	return fmt.Sprintf("Removing key %s ends its denials in the policies of these buckets: %s. "+
		"To deny a later key of that name, write %[1]s again in place of deleted:%[1]s there.", key, strings.Join(names, ", ")), nil
}

// Policies returns all named policies, those that are built in first.
func (a Admin) Policies(ctx context.Context) (all []metadata.NamedPolicy, _ error) {
	for page := (metadata.Selection{}); ; page.After = all[len(all)-1].Name {
		answer, err := a.Ask(ctx, metadata.Query{NamedPolicies: &page})
		if isTooOld(err) {
			return metadata.BuiltInPolicies(), nil
		}
		all = append(all, answer.NamedPolicies...)
		if err != nil || !answer.More {
			return all, err
		}
	}
}

// Groups returns all groups.
func (a Admin) Groups(ctx context.Context) (all []metadata.Group, _ error) {
	for page := (metadata.Selection{}); ; page.After = all[len(all)-1].Name {
		answer, err := a.Ask(ctx, metadata.Query{Groups: &page})
		if isTooOld(err) {
			return nil, nil
		}
		all = append(all, answer.Groups...)
		if err != nil || !answer.More {
			return all, err
		}
	}
}

// isTooOld reports whether the leader cannot decode a query. Its store has no named policies and no groups.
func isTooOld(err error) bool { return errors.Is(err, volume.ErrBadRequest) }

// Policy returns one named policy.
func (a Admin) Policy(ctx context.Context, name string) (metadata.NamedPolicy, error) {
	answer, err := a.Ask(ctx, metadata.Query{NamedPolicies: &metadata.Selection{Name: name}})
	if isTooOld(err) {
		answer.NamedPolicies = metadata.BuiltInPolicies()
	} else if err != nil {
		return metadata.NamedPolicy{}, err
	}
	if i := slices.IndexFunc(answer.NamedPolicies, func(p metadata.NamedPolicy) bool { return p.Name == name }); i >= 0 {
		return answer.NamedPolicies[i], nil
	}
	return metadata.NamedPolicy{}, metadata.NoSuchPolicy(name)
}

// Group returns one group.
func (a Admin) Group(ctx context.Context, name string) (metadata.Group, error) {
	answer, err := a.Ask(ctx, metadata.Query{Groups: &metadata.Selection{Name: name}})
	switch {
	case isTooOld(err), name == "":
		return metadata.Group{}, metadata.NoSuchGroup(name)
	case err != nil:
		return metadata.Group{}, err
	}
	return answer.Groups[0], nil
}

// Mode says whether what is changed may exist before.
type Mode uint8

// The modes.
const (
	Put    Mode = iota // either way
	Create             // it must not
	Update             // it must
)

// check turns the outcome of reading something into that of changing it.
func (m Mode) check(kind, name string, err error) error {
	switch {
	case err == nil && m == Create:
		return s3error.New(s3error.EntityAlreadyExists, "A %s named %q exists already.", kind, name)
	case IsMissing(err) && m != Update:
		return nil
	}
	return err
}

// ChangePolicy stores what change makes of a named policy, and reports whether that differs. change must replace
// the slices that it changes. A missing policy has only its name.
func (a Admin) ChangePolicy(ctx context.Context, name string, mode Mode, change func(*metadata.NamedPolicy) error) (changed bool, _ error) {
	return repeat(func() (bool, error) {
		old, err := a.Policy(ctx, name)
		if err := mode.check("policy", name, err); err != nil {
			return false, err
		}
		old.Name, old.Keys, old.Groups = name, nil, nil
		p := old
		if err := change(&p); err != nil || reflect.DeepEqual(p, old) && p.Text != "" {
			return false, err
		}
		if metadata.IsBuiltIn(name) {
			return false, metadata.ErrBuiltIn(name)
		}
		if err := metadata.CheckNamedPolicy(&p); err != nil { // here too, so that a mistake does not rule out a downgrade
			return false, err
		}
		return true, a.Do(ctx, metadata.Command{ChangePolicy: &metadata.ChangePolicy{Policy: p}})
	})
}

// RemovePolicy removes a named policy that is not attached.
func (a Admin) RemovePolicy(ctx context.Context, name string) error {
	_, err := repeat(func() (bool, error) {
		p, err := a.Policy(ctx, name)
		switch {
		case err != nil:
			return false, err
		case metadata.IsBuiltIn(name):
			return false, metadata.ErrBuiltIn(name)
		}
		return true, a.Do(ctx, metadata.Command{ChangePolicy: &metadata.ChangePolicy{Policy: metadata.NamedPolicy{Name: name, Revision: p.Revision}, Remove: true}})
	})
	return err
}

// ChangeGroup is ChangePolicy for a group.
func (a Admin) ChangeGroup(ctx context.Context, name string, mode Mode, change func(*metadata.Group) error) (changed bool, _ error) {
	return repeat(func() (bool, error) {
		old, err := a.Group(ctx, name)
		if err := mode.check("group", name, err); err != nil {
			return false, err
		}
		old.Name, old.Members = name, nil
		g := old
		if err := change(&g); err != nil || reflect.DeepEqual(g, old) && g.Revision > 0 {
			return false, err
		}
		if err := metadata.CheckGroup(&g); err != nil {
			return false, err
		}
		if err := a.CheckExist(ctx, With(g.Attached, nil, old.Attached), nil); err != nil {
			return false, err
		}
		return true, a.Do(ctx, metadata.Command{ChangeGroup: &metadata.ChangeGroup{Group: g}})
	})
}

// RemoveGroup removes a group that has no members.
func (a Admin) RemoveGroup(ctx context.Context, name string) error {
	_, err := repeat(func() (bool, error) {
		g, err := a.Group(ctx, name)
		if err != nil {
			return false, err
		}
		return true, a.Do(ctx, metadata.Command{ChangeGroup: &metadata.ChangeGroup{Group: metadata.Group{Name: name, Revision: g.Revision}, Remove: true}})
	})
	return err
}

// CheckExist refuses the names of policies and groups that are missing. Apply does so too, but a command that it
// refuses would still rule out a downgrade.
func (a Admin) CheckExist(ctx context.Context, policies, groups []string) error {
	for _, name := range policies {
		if metadata.IsBuiltIn(name) {
			continue
		}
		if _, err := a.Policy(ctx, name); err != nil {
			return err
		}
	}
	for _, name := range groups {
		if _, err := a.Group(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// ChangeKey is ChangePolicy for the settings of a key that exists. change gets it without its access keys, which stay
// unless change gives it a first one.
func (a Admin) ChangeKey(ctx context.Context, name string, change func(*metadata.Key) error) (changed bool, _ error) {
	return repeat(func() (bool, error) {
		answer, err := a.Ask(ctx, metadata.Query{GetKey: &name})
		if err != nil {
			return false, err
		}
		was := answer.Key.WithFirst(metadata.AccessKey{})
		was.Further, was.Hidden = nil, false
		key := was
		if err := change(&key); err != nil || key.HasSettingsOf(&was) && key.Secret == "" {
			return false, err
		}
		if err := a.CheckExist(ctx, With(key.Attached, nil, was.Attached), With(key.Groups, nil, was.Groups)); err != nil {
			return false, err
		}
		return true, a.Do(ctx, metadata.Command{PutKey: &metadata.PutKey{Key: key, Replace: true, Was: &was}})
	})
}

// SetMembers puts some keys into a group, and takes others out, one at a time.
func (a Admin) SetMembers(ctx context.Context, group string, join, leave []string) (changed bool, _ error) {
	for _, name := range slices.Concat(join, leave) {
		did, err := a.ChangeKey(ctx, name, func(key *metadata.Key) error {
			key.Groups = With(key.Groups, []string{group}, nil)
			if slices.Contains(leave, name) {
				key.Groups = With(key.Groups, nil, []string{group})
			}
			return nil
		})
		changed = changed || did
		if err != nil {
			return changed, err
		}
	}
	return changed, nil
}

// CheckKeys refuses the names of keys that are missing.
func (a Admin) CheckKeys(ctx context.Context, names []string) error {
	for _, name := range names {
		if _, err := a.Ask(ctx, metadata.Query{GetKey: &name}); err != nil {
			return err
		}
	}
	return nil
}

// With returns a new sorted list of names that has those of added, and lacks those of removed. An empty one is nil.
func With(names, added, removed []string) []string {
	list := slices.DeleteFunc(slices.Concat(names, added), func(name string) bool { return slices.Contains(removed, name) })
	return slices.Compact(slices.Sorted(slices.Values(list)))
}

func repeat(try func() (changed bool, _ error)) (bool, error) {
	const maxAttempts = 20 // each lost one is another admin's success
	for attempt := 1; ; attempt++ {
		changed, err := try()
		if s3error.CodeOf(err) != s3error.PreconditionFailed || attempt == maxAttempts {
			return changed && err == nil, err
		}
	}
}
