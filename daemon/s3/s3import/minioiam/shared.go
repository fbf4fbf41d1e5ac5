package minioiam

import (
	"fmt"
	"slices"
	"strings"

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

// choose returns the name in the store for a policy or a group of MinIO. The choice of an earlier run holds. Otherwise
// it is the first of NAME, NAME-minio, NAME-minio-2 and so on that is neither taken nor reserved.
func (n *names) choose(name string, isReserved func(string) bool) string {
	if chosen := n.imported[name]; chosen != "" {
		return chosen
	}
	base := miniopolicy.NameFor(name)
	chosen := base
	for i := 1; n.taken[chosen] || isReserved(chosen); i++ {
		suffix := "-minio"
		if i > 1 {
			suffix += fmt.Sprintf("-%d", i)
		}
		chosen = miniopolicy.NameFor(base + suffix) // the suffix may make it too long
	}
	return chosen
}

// hasOther reports whether name belongs to an entry of byName other than the one that is named own.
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

// planShared plans the named policies and the groups, which keys share. It leaves out those that break a limit of the
// store; their users get copies of the policies instead.
func (e *Export) planShared(n *naming) {
	e.shared = &shared{policies: map[string]plannedPolicy{}, groups: map[string]metadata.Group{}}
	e.planPolicies(&n.policies)
	e.planGroups(&n.groups)
}

func (e *Export) planPolicies(n *names) {
	atMinIO := e.assets.policies
	builtInText := map[string]string{} // by name
	for _, p := range metadata.BuiltInPolicies() {
		builtInText[p.Name] = p.Text
	}
	for _, name := range sortedNames(atMinIO) {
		p := plannedPolicy{translation: miniopolicy.Translate(name, atMinIO[name])}
		p.Name, p.Text, p.Original = name, p.translation.Text(), atMinIO[name].String()
		if builtInText[name] != p.Text { // one that equals a built-in policy keeps that name, and is not stored
			isReserved := func(candidate string) bool {
				return metadata.IsBuiltIn(candidate) || hasOther(atMinIO, candidate, name)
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

// planGroups leaves out a group whose policies are too many, or are not all planned. So planPolicies must have run.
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

// attachedOf returns those of the policies that m names which exist at MinIO, by their names there. fits says that a
// key or a group can have them all: each is planned as a named policy, and they are not too many.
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
	return sortedOnce(list)
}

// share is what a key has in place of copies of its user's policies.
type share struct {
	attached, groups []string
	doubts, warnings []string
	translations     []miniopolicy.Policy // of all its policies
}

// share returns the named policies and groups that a holder's key gets. ok is false if the key needs copies instead:
// beyond the store's limits, or if the key is renamed and a policy depends on its name, as by ${aws:username}.
func (e *Export) share(h holder, keyName string) (s share, ok bool) {
	if e.hasOldForm() || !h.isUser {
		return share{}, false
	}
	ownPolicies, fits := e.attachedOf(e.assets.userPolicies[h.name])
	if !fits {
		return share{}, false
	}
	var groups, groupPolicies []string
	for _, name := range e.assets.groupsOf(h.name) {
		g, comes := e.shared.groups[name]
		if !comes {
			return share{}, false
		}
		groups = append(groups, g.Name)
		attached, _ := e.attachedOf(e.assets.groupPolicies[name]) // they fit, since the group comes
		groupPolicies = append(groupPolicies, attached...)
	}
	groups = sortedOnce(groups)
	if len(groups) > metadata.MaxGroupsOfKey {
		return share{}, false
	}
	s = share{attached: e.shared.namesOf(ownPolicies), groups: groups}
	isRenamed := keyName != h.name
	for _, name := range sortedOnce(slices.Concat(ownPolicies, groupPolicies)) {
		p := e.shared.policies[name]
		if isRenamed && p.translation.DependsOnName() {
			return share{}, false
		}
		s.add(p)
	}
	return s, true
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

// groupsOf returns the groups of a user, sorted. The first call builds the index of all users' groups.
func (a *assets) groupsOf(user string) []string {
	if a.memberships == nil {
		a.memberships = map[string][]string{}
		for _, name := range sortedNames(a.groups) {
			for _, member := range sortedOnce(a.groups[name].Members) {
				a.memberships[member] = append(a.memberships[member], name)
			}
		}
	}
	return a.memberships[user]
}

// digest returns a hash of all policies and groups. It leaves out the members of the groups.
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
