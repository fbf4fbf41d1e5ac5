package declaration

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
)

// Policy is a named policy of a Document.
type Policy struct {
	Name     string `toml:"name"`
	Document string `toml:"document"`
}

// Group is a group of a Document. Its members name it.
type Group struct {
	Name   string   `toml:"name"`
	Attach []string `toml:"attach"`
}

func (p Policy) stored() metadata.NamedPolicy {
	return metadata.NamedPolicy{Name: p.Name, Text: p.Document}
}

func (g Group) stored() metadata.Group {
	return metadata.Group{Name: g.Name, Attached: sorted(g.Attach)}
}

func sorted(names []string) []string { return manage.With(names, nil, nil) }

func (p Policy) warnings() []string {
	d := metadata.KeyPolicy{Name: p.Name, Text: p.Document}
	if err := policy.CheckDenials(d, metadata.CheckBucketName); err != nil {
		return []string{err.Error()}
	}
	return policy.Warnings(d, metadata.CheckBucketName)
}

func (d *Declaration) hasPolicy(name string) bool {
	return slices.ContainsFunc(d.Policies, func(p Policy) bool { return p.Name == name })
}

func (d *Declaration) hasGroup(name string) bool {
	return slices.ContainsFunc(d.Groups, func(g Group) bool { return g.Name == name })
}

func (d *Declaration) checkPolicy(p Policy) error {
	switch {
	case d.hasPolicy(p.Name):
		return errors.New("is declared twice; remove one")
	case metadata.IsBuiltIn(p.Name):
		return errors.New("is built in, and needs no declaration; remove it, or choose another name")
	}
	return metadata.CheckNamedPolicy(new(p.stored()))
}

func (d *Declaration) checkGroup(g Group) error {
	if d.hasGroup(g.Name) {
		return errors.New("is declared twice; remove one")
	}
	return errors.Join(d.checkDeclared(g.Attach, nil), metadata.CheckGroup(new(g.stored())))
}

// checkDeclared refuses the policies and groups of a key or a group, unless they are declared or built in.
func (d *Declaration) checkDeclared(policies, groups []string) error {
	if len(policies) > metadata.MaxAttached || len(groups) > metadata.MaxGroupsOfKey {
		return fmt.Errorf("may have at most %d named policies, and %d groups", metadata.MaxAttached, metadata.MaxGroupsOfKey)
	}
	for _, name := range policies {
		if !d.hasPolicy(name) && !metadata.IsBuiltIn(name) {
			return fmt.Errorf("the policy %.80q is not declared; add it under [[policies]]", name)
		}
	}
	for _, name := range groups {
		if !d.hasGroup(name) {
			return fmt.Errorf("the group %.80q is not declared; add it under [[groups]]", name)
		}
	}
	return nil
}

// sharedCommands returns what adds the named policies, and then the groups, that have no mark yet.
func (d *Declaration) sharedCommands(marks []metadata.Mark) (commands []metadata.Command) {
	for _, p := range d.Policies {
		if !slices.Contains(marks, metadata.PolicyMark(p.Name)) {
			commands = append(commands, metadata.Command{Caller: admin, ChangePolicy: &metadata.ChangePolicy{Policy: p.stored(), Declared: true}})
		}
	}
	for _, g := range d.Groups {
		if !slices.Contains(marks, metadata.GroupMark(g.Name)) {
			commands = append(commands, metadata.Command{Caller: admin, ChangeGroup: &metadata.ChangeGroup{Group: g.stored(), Declared: true}})
		}
	}
	return commands
}

func (a *Applier) declareShared(ctx context.Context, c metadata.Command) error {
	result, err := a.opts.Metadata.Do(ctx, c)
	if result.Declared != "" {
		report, _ := c.Report()
		a.opts.Note(ctx, report)
	}
	return err
}

// reportShared is reportDifferences for named policies and groups.
func (a *Applier) reportShared(ctx context.Context) {
	store := manage.Admin{Store: a.opts.Metadata, Caller: admin}
	for _, p := range a.opts.Policies {
		if stored, err := store.Policy(ctx, p.Name); manage.IsMissing(err) || err == nil && stored.Text != p.Document {
			a.opts.Log.Warn("a named policy is missing or has another text than declared, and stays so; change the declaration, or the policy with weedd s3 policy put", "policy", p.Name)
		}
	}
	for _, g := range a.opts.Groups {
		if stored, err := store.Group(ctx, g.Name); manage.IsMissing(err) || err == nil && !slices.Equal(stored.Attached, sorted(g.Attach)) {
			a.opts.Log.Warn("a group is missing or has other policies than declared, and stays so; change the declaration, or the group with weedd s3 group", "group", g.Name)
		}
	}
}
