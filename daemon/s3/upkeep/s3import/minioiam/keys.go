package minioiam

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
)

// Export has the keys that MinIO's users and service accounts become.
type Export struct {
	assets  *assets
	keys    []plannedKey
	refused []Key
	notes   []string
}

// plannedKey is a key, as one command adds it.
type plannedKey struct {
	metadata.PutKey
	notes  []string
	doubts []string // the notes that still matter after a review
	state  string   // see stateTag
}

// forReview reports whether the key is disabled until the operator has read its notes.
func (p plannedKey) forReview() bool { return strings.HasPrefix(p.state, inReview) }

// Keys returns all keys with their secrets.
func (e *Export) Keys() (keys []metadata.PutKey) {
	for _, planned := range e.keys {
		keys = append(keys, planned.PutKey)
	}
	return keys
}

// holder is a user or a service account that gets a key of its own.
type holder struct {
	name       string // at MinIO
	accessKeys []metadata.AccessKey
	policies   []policy
	disabled   bool     // at MinIO
	doubts     []string // why it needs a review, apart from its policies
}

// allows reports whether one of the holder's policies allows an action anywhere.
func (h holder) allows(action string) bool {
	return slices.ContainsFunc(h.policies, func(p policy) bool {
		return slices.ContainsFunc(p.statements, func(s statement) bool { return s.Effect == allow && slices.Contains(s.Action, action) })
	})
}

// ofRoot is what MinIO's root user may do in S3.
var ofRoot = policy{name: "root", statements: []statement{
	{Effect: allow, Action: actionsOf(statement{Action: []string{"s3:*"}}), Resource: []string{arn + "*"}},
}}

// localClaims are the only claims of a service account, unless its user has signed in at an identity provider.
var localClaims = []string{"accessKey", "parent", "exp", "sa-policy", "sessionPolicy", "sessionPolicy-extracted"}

func translate(a *assets) *Export {
	e := &Export{assets: a}
	e.note("The export lacks the secret of MinIO's root user. If applications use it, add a key for them with weedd s3 key add.")
	inheriting := map[string][]metadata.AccessKey{}
	for _, name := range sortedNames(a.accounts) {
		account := a.accounts[name]
		accessKey := metadata.AccessKey{ID: name, Secret: account.SecretKey, Inactive: account.Status != "on"}
		if a.isForeign(account) {
			e.refuse(name, fmt.Sprintf("This service account of %q has rights from LDAP, OpenID Connect or former groups, which weedd cannot tell. "+
				"Add a key for it with weedd s3 key add.", account.Parent))
		} else if h := a.holderOfAccount(account, accessKey); len(h.doubts) > 0 {
			e.add(h)
		} else {
			inheriting[account.Parent] = append(inheriting[account.Parent], accessKey)
		}
	}
	for _, name := range sortedNames(a.users) {
		h := a.holderOfUser(name)
		h.accessKeys = append([]metadata.AccessKey{{ID: name, Secret: a.users[name].SecretKey}}, inheriting[name]...)
		e.add(h)
	}
	e.noteStrangers(a)
	return e
}

func sortedNames[V any](byName map[string]V) []string { return slices.Sorted(maps.Keys(byName)) }

// isForeign reports whether a service account has rights that the export does not show: from a group that its user has left,
// or from an identity provider.
func (a *assets) isForeign(account serviceAccount) bool {
	if _, isOfUser := a.users[account.Parent]; isOfUser {
		return slices.ContainsFunc(account.Groups, func(name string) bool { return !slices.Contains(a.groups[name].Members, account.Parent) })
	}
	return len(account.Groups) > 0 || len(slices.DeleteFunc(sortedNames(account.Claims), in(localClaims))) > 0
}

// holderOfUser returns a user with its own policies and those of its groups, but without access keys.
func (a *assets) holderOfUser(name string) holder {
	h := holder{name: name, disabled: a.users[name].Status != "enabled"}
	attached := strings.Split(a.userPolicies[name].Policy, ",")
	for _, groupName := range sortedNames(a.groups) {
		switch g := a.groups[groupName]; {
		case !slices.Contains(g.Members, name):
		case g.Status == "enabled":
			attached = append(attached, strings.Split(a.groupPolicies[groupName].Policy, ",")...)
		default:
			h.doubts = append(h.doubts, fmt.Sprintf("User %q is in the disabled group %q, so the key lacks that group's policies. "+
				"MinIO 2025-01 refuses such a user everything, but 2023-08 does not.", name, groupName))
		}
	}
	slices.Sort(attached)
	for _, policyName := range slices.Compact(attached) {
		policyName = strings.TrimSpace(policyName)
		if d, exists := a.policies[policyName]; exists {
			h.policies = append(h.policies, translatePolicy(policyName, d, name))
		} else if policyName != "" {
			h.policies = append(h.policies, policy{notes: []string{fmt.Sprintf("Policy %q is attached, but does not exist at MinIO.", policyName)}})
		}
	}
	return h
}

// holderOfAccount returns a service account as a key of its own. Its doubts say why it cannot simply be an access key of its
// user. If there are none, translate makes it one.
func (a *assets) holderOfAccount(account serviceAccount, accessKey metadata.AccessKey) holder {
	h := holder{name: accessKey.ID, policies: []policy{ofRoot}}
	var parent holder
	if _, isOfUser := a.users[account.Parent]; isOfUser {
		parent = a.holderOfUser(account.Parent)
		h.policies = parent.policies
	} else {
		h.doubts = append(h.doubts, fmt.Sprintf("It is a service account of %q, which is no user in the export. "+
			"Its policy assumes that this is MinIO's root user; if not, remove the key.", account.Parent))
	}
	if own := account.ownPolicy(); own != nil {
		h.policies = []policy{narrowed(translatePolicy(accessKey.ID, *own, account.Parent), h.policies)}
		h.doubts = append(h.doubts, fmt.Sprintf("It is a service account of %q with a policy of its own. The key may do what both allow, "+
			"or less where their wildcards, NotResource or conditions overlap. It will not follow changes of that user.", account.Parent))
	}
	if account.Expiration == nil {
		h.doubts = append(h.doubts, "The export does not say whether it expires, and the source does not tell. Keys do not expire here. "+
			"Look it up with mc admin user svcacct info.")
	} else if account.Expiration.Unix() > 0 {
		h.doubts = append(h.doubts, fmt.Sprintf("At MinIO it is valid until %s, but keys do not expire here. From then on it must be disabled or removed.",
			account.Expiration.UTC().Format(time.RFC3339)))
	}
	if len(h.doubts) > 0 {
		h.doubts = append(h.doubts, parent.doubts...)
	}
	h.disabled = accessKey.Inactive || parent.disabled
	accessKey.Inactive = false
	h.accessKeys = []metadata.AccessKey{accessKey}
	return h
}

// ownPolicy returns nil if the account has all rights of its user.
func (account serviceAccount) ownPolicy() *document {
	switch d := account.SessionPolicy; {
	case d == nil && account.Claims != nil && account.Claims["sa-policy"] != "inherited-policy":
		return &document{}
	case d == nil, d.Version == "" && len(d.Statement) == 0: // what is left of a policy that was removed
		return nil
	}
	return account.SessionPolicy
}

// add plans the key of a holder, or several if it has too many access keys for one.
func (e *Export) add(h holder) {
	usable := slices.DeleteFunc(h.accessKeys, func(a metadata.AccessKey) bool {
		err := metadata.CheckAccessKey(metadata.Key{Name: "any"}.WithFirst(a))
		if err != nil {
			e.refuse(a.ID, err.Error()+" Give its applications another with weedd s3 key add, or weedd s3 key access add.")
		}
		return err != nil
	})
	policies, doubts := e.policiesOf(h)
	createsBuckets := h.allows("s3:CreateBucket")
	if createsBuckets {
		e.note("Keys that may create buckets get the setting --ownerless-buckets. So they may do there only what their policies allow, as at MinIO.")
	}
	for i, accessKeys := range slices.Collect(slices.Chunk(usable, metadata.MaxAccessKeysOfKey)) {
		key := metadata.Key{Name: nameFor(h.name), Disabled: h.disabled || len(doubts) > 0, Further: accessKeys[1:], OwnerlessBuckets: createsBuckets}
		notes := slices.Clone(doubts)
		if i > 0 {
			key.Name = nameFor(fmt.Sprintf("%s %d", h.name, i+1))
			notes = append(notes, fmt.Sprintf("It has further service accounts of %q, since a key has at most %d access keys. Change and disable these keys together.", h.name, metadata.MaxAccessKeysOfKey))
		} else if key.Name != h.name {
			notes = append(notes, fmt.Sprintf("It is MinIO's %q, which cannot be the name of a key. Its access keys stay the same.", h.name))
		}
		state := enabled
		if h.disabled {
			state = disabled
			notes = append(notes, "It is disabled, as at MinIO.")
		} else if len(doubts) > 0 {
			state = inReview + digestOf(doubts)
			notes = append(notes, fmt.Sprintf("It is disabled for review. See its policies with: weedd s3 key policy list %s --json. If you agree: weedd s3 key enable %[1]s", key.Name),
				"If it is to stay disabled, disable it at MinIO too, and repeat the import with --users.")
		}
		notes = append(notes, metadata.DenialWarnings(key.Name, policies)...)
		put := metadata.PutKey{Key: key.WithFirst(accessKeys[0]), Policies: policies, Whole: true}
		e.keys = append(e.keys, plannedKey{put, notes, doubts, state})
	}
}

// policiesOf returns the policies of a holder's key, sorted by name, and all reasons for a review.
func (e *Export) policiesOf(h holder) (policies []metadata.KeyPolicy, doubts []string) {
	doubts = h.doubts
	for _, p := range h.policies {
		e.note(p.notes...)
		doubts = append(doubts, p.doubts...)
		if len(p.statements) > 0 {
			policies = append(policies, metadata.KeyPolicy{Name: nameFor(p.name), Text: textOf(p.statements)})
		}
	}
	if h.allows("s3:PutObject") {
		e.note("In a bucket that is not like MinIO, an upload with a public ACL needs s3:PutObjectAcl, which no imported key has, and one with tags needs s3:PutObjectTagging.")
	}
	if h.allows("s3:GetBucketPolicy") || h.allows("s3:PutBucketCORS") {
		e.note("Here a key with s3:GetBucketPolicy on an object's path may read that object's ACL, and one with s3:PutBucketCors may set CORS rules. s3:* has both.")
	}
	if err := metadata.CheckKeyPolicies(policies); err != nil {
		return nil, append(doubts, "It has no policies, because they do not fit into one key. "+err.Error()+" Give it shorter ones with weedd s3 key policy put.")
	}
	slices.SortFunc(policies, func(a, b metadata.KeyPolicy) int { return strings.Compare(a.Name, b.Name) })
	return policies, doubts
}

// unfitForName matches what the name of a key cannot have, and a first character that commands would take for a flag.
var unfitForName = regexp.MustCompile(`^-|[^\w.@+-]`)

// nameFor returns the name of a key or a policy for one of MinIO. If that has to change, a hash keeps it apart from others.
func nameFor(name string) string {
	const maxLength, hashLength = 64, 8
	fit := unfitForName.ReplaceAllString(name, "_")
	if fit == name && name != "" && len(name) <= maxLength {
		return name
	}
	hash := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%.*s-%x", maxLength-hashLength-1, fit, hash[:hashLength/2])
}

// noteStrangers reports the policies that are attached to users and groups of an identity provider.
func (e *Export) noteStrangers(a *assets) {
	users, groups := maps.Clone(a.userPolicies), map[string]mapping{}
	maps.Copy(groups, a.groupPolicies)
	maps.Copy(groups, a.stsGroups) // older releases repeat their own groups there
	maps.DeleteFunc(users, func(name string, _ mapping) bool { return a.users[name] != user{} })
	maps.DeleteFunc(groups, func(name string, _ mapping) bool { return a.groups[name].Status != "" })
	for _, mappings := range []map[string]mapping{users, groups, a.stsUsers} {
		for _, name := range sortedNames(mappings) {
			e.note(fmt.Sprintf("%q has the policies %q, but gets no key, since it signs in through LDAP, OpenID Connect or STS. For OpenID Connect see weedd s3 key trust.", name, mappings[name].Policy))
		}
	}
}

func (e *Export) note(sentences ...string) { e.notes = append(e.notes, sentences...) }

func (e *Export) refuse(name, reason string) {
	e.refused = append(e.refused, Key{Name: nameFor(name), Outcome: Refused, Notes: []string{fmt.Sprintf("The access key %.130q is not imported.", name), reason}})
}
