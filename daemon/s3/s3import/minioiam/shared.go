package minioiam

import (
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
)

// naming has the names that MinIO's policies and groups get in the store. The zero value suits an empty store.
type naming struct {
	policies, groups names
}

// names are those of one kind.
type names struct {
	imported map[string]string // what an earlier run has chosen, by the name at MinIO
	taken    map[string]bool
}

// choose returns the name for a policy or a group of MinIO. That is its own, unless the store has it, or it is
// reserved.
func (n *names) choose(name string, isReserved func(string) bool) string {
	if chosen := n.imported[name]; chosen != "" {
		return chosen
	}
	base := miniopolicy.NameFor(name)
	chosen := base
	for i := 1; n.taken[chosen] || isReserved(chosen); i++ {
		chosen = strings.TrimSuffix(fmt.Sprintf("%s-minio-%d", base, i), "-1")
	}
	return chosen
}

// hasOther reports whether the source has something of a name, which is not own.
func hasOther[V any](byName map[string]V, name, own string) bool {
	_, has := byName[name]
	return has && name != own
}

// shared has the named policies and groups that come, by their names at MinIO.
type shared struct {
	policies map[string]plannedPolicy
	groups   map[string]metadata.Group
}

type plannedPolicy struct {
	metadata.NamedPolicy
	translation miniopolicy.Policy
}

// planShared plans the policies and groups that fit the store's limits. The users of the others get copies.
func (e *Export) planShared(n *naming) {
	e.shared = &shared{policies: map[string]plannedPolicy{}, groups: map[string]metadata.Group{}}
	e.planPolicies(&n.policies)
	e.planGroups(&n.groups)
}

func (e *Export) planPolicies(n *names) {
	a := e.assets
	builtIn := map[string]string{}
	for _, p := range metadata.BuiltInPolicies() {
		builtIn[p.Name] = p.Text
	}
	for _, name := range sortedNames(a.policies) {
		p := plannedPolicy{translation: miniopolicy.Translate(name, a.policies[name])}
		p.Name, p.Text, p.Original = name, p.translation.Text(), a.policies[name].String()
		if builtIn[name] != p.Text {
			isReserved := func(other string) bool {
				return metadata.IsBuiltIn(other) || hasOther(a.policies, other, name)
			}
			p.Name = n.choose(name, isReserved)
		}
		if err := metadata.CheckNamedPolicy(&p.NamedPolicy); err != nil {
			e.note(fmt.Sprintf("Policy %q does not come under its name, "+
				"so its users get copies if those fit: %v", name, err))
			continue
		}
		e.note(p.translation.Doubts...)
		e.shared.policies[name] = p
	}
}

func (e *Export) planGroups(n *names) {
	a := e.assets
	for _, name := range sortedNames(a.groups) {
		attached, fits := e.attachedOf(a.groupPolicies[name])
		if !fits {
			e.note(fmt.Sprintf("Group %q does not come, because its policies do not fit. "+
				"Its members get copies of them if those fit.", name))
			continue
		}
		isReserved := func(other string) bool { return hasOther(a.groups, other, name) }
		e.shared.groups[name] = metadata.Group{
			Name:     n.choose(name, isReserved),
			Attached: e.shared.namesOf(attached),
			Disabled: a.groups[name].Status != "enabled",
		}
	}
}

// attachedOf returns the policies of a mapping that exist at MinIO, and whether one key or group can have them all.
func (e *Export) attachedOf(m mapping) (attached []string, fits bool) {
	for name := range strings.SplitSeq(m.Policy, ",") {
		name = strings.TrimSpace(name)
		if _, exists := e.assets.policies[name]; exists && !slices.Contains(attached, name) {
			attached = append(attached, name)
		}
	}
	isLeftOut := func(name string) bool { return e.shared.policies[name].Name == "" }
	return attached, len(attached) <= metadata.MaxAttached && !slices.ContainsFunc(attached, isLeftOut)
}

// namesOf returns the names that policies of MinIO have in the store, sorted.
func (s *shared) namesOf(policies []string) (list []string) {
	for _, name := range policies {
		list = append(list, s.policies[name].Name)
	}
	return manage.With(list, nil, nil)
}

// share is what a key has in place of copies of its user's policies.
type share struct {
	attached, groups []string
	doubts, warnings []string
	translations     []miniopolicy.Policy // of all its policies
}

// share reports whether the key of a holder can share its policies. It cannot beyond the limits, or if
// a policy would take the key's name for another than the user's.
func (e *Export) share(h holder, keyName string) (s share, can bool) {
	if e.shared == nil || !h.isUser {
		return s, false
	}
	own, can := e.attachedOf(e.assets.userPolicies[h.name])
	all := own
	for _, name := range e.assets.groupsOf(h.name) {
		g, comes := e.shared.groups[name]
		can = can && comes
		s.groups = append(s.groups, g.Name)
		ofGroup, _ := e.attachedOf(e.assets.groupPolicies[name])
		all = slices.Concat(all, ofGroup)
	}
	isRenamed := keyName != h.name
	for _, name := range manage.With(all, nil, nil) {
		p := e.shared.policies[name]
		if can && isRenamed && p.translation.DependsOnName() {
			can = false
		}
		s.add(p)
	}
	s.attached, s.groups = e.shared.namesOf(own), manage.With(s.groups, nil, nil)
	return s, can && len(s.groups) <= metadata.MaxGroupsOfKey
}

func (s *share) add(p plannedPolicy) {
	s.doubts = append(s.doubts, p.translation.Doubts...)
	s.translations = append(s.translations, p.translation)
	asStored := metadata.KeyPolicy{Name: p.Name, Text: p.Text}
	if err := policy.CheckDenials(asStored, metadata.CheckBucketName); err != nil {
		warning := fmt.Sprintf("%v To replace the policy: mc admin policy create ALIAS %s FILE", err, p.Name)
		s.warnings = append(s.warnings, warning)
	}
}

// groupsOf returns the groups of a user, sorted.
func (a *assets) groupsOf(user string) []string {
	if a.memberships == nil {
		a.memberships = map[string][]string{}
		for _, name := range sortedNames(a.groups) {
			for _, member := range manage.With(a.groups[name].Members, nil, nil) {
				a.memberships[member] = append(a.memberships[member], name)
			}
		}
	}
	return a.memberships[user]
}

// digest covers all that the source has of policies and groups, but their members.
func (s *shared) digest() string {
	var parts []string
	for _, name := range sortedNames(s.policies) {
		parts = append(parts, name, digestOfPolicy(s.policies[name].NamedPolicy))
	}
	for _, name := range sortedNames(s.groups) {
		parts = append(parts, name, digestOfGroup(s.groups[name]))
	}
	return digestOf(parts)
}

func digestOfPolicy(p metadata.NamedPolicy) string { return digestOf([]string{p.Text}) }

func digestOfGroup(g metadata.Group) string {
	return digestOf([]string{fmt.Sprintln(g.Attached, g.Policies, g.Disabled)})
}
