package metadata

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// A link is a row that leads back from a named policy to a key or a group that has it, or from a group to a member.
// Links also sort the access keys that expire by their end.

// These begin a name in linkTable or keyPolicyTable that is not a key's. No key's name has a colon.
const (
	policyPrefix    = "policy:"
	groupPrefix     = "group:"
	accessKeyPrefix = "access:"
	endPrefix       = "ends:"
)

func link(from, to string) string { return from + "\x00" + to }

func (k *Key) links() (links []string) {
	for _, name := range k.Attached {
		links = append(links, link(policyPrefix+name, k.Name))
	}
	for _, name := range k.Groups {
		links = append(links, link(groupPrefix+name, k.Name))
	}
	for _, a := range k.Further {
		if !a.Terms.Expires.IsZero() {
			links = append(links, link(endName(a.Terms.Expires), a.ID))
		}
	}
	return links
}

func (g *Group) links() (links []string) {
	for _, name := range g.Attached {
		links = append(links, link(policyPrefix+name, groupPrefix+g.Name))
	}
	return links
}

// relink replaces the links of a key or a group.
func relink(w *writer, old, links []string) {
	for _, l := range old {
		if !slices.Contains(links, l) {
			w.batch.Delete(textKey(linkTable, l))
		}
	}
	for _, l := range links {
		if !slices.Contains(old, l) {
			put(w, textKey(linkTable, l), true)
		}
	}
}

// linkedTo yields the holders of a named policy, or the members of a group, sorted.
func (r *reader) linkedTo(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		prefix := textKey(linkTable, link(name, ""))
		for row := range r.under(prefix...) {
			if !yield(string(row[len(prefix):])) {
				return
			}
		}
	}
}

func (r *reader) withHolders(p NamedPolicy) NamedPolicy {
	for holder := range r.linkedTo(policyPrefix + p.Name) {
		if group, isGroup := strings.CutPrefix(holder, groupPrefix); isGroup {
			p.Groups = append(p.Groups, group)
		} else {
			p.Keys = append(p.Keys, holder)
		}
	}
	return p
}

// describeHolder names the key, the group, the named policy or the access key that has a row in keyPolicyTable.
func describeHolder(holder string) string {
	kind, name, hasPrefix := strings.Cut(holder, ":")
	switch {
	case !hasPrefix:
		kind, name = "key", holder
	case kind+":" == accessKeyPrefix:
		kind = "access key"
	}
	return fmt.Sprintf("%s %q", kind, name)
}

func (v *verifier) links(links []string) {
	for _, l := range links {
		v.reach(textKey(linkTable, l))
	}
}
