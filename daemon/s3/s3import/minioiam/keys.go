package minioiam

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
)

// Export has what MinIO's users, service accounts, policies and groups become.
//
// The operator learns of differences in four ways. A note only informs. A warning says that somebody may do more here
// than at MinIO, or than a policy means. A loss says that somebody may do less. A doubt is a reason to import a key
// disabled, until the operator has reviewed it.
type Export struct {
	assets   *assets
	shared   *shared // nil if each key gets copies of its policies
	keys     []plannedKey
	refused  []Key
	notes    []string
	losses   []string
	callers  []caller // those that are enabled at MinIO
	warnings []string // see Result.Warnings
}

// Losses names each user and service account that may do less here, because an allowance has no translation, or a
// denial covers more.
func (e *Export) Losses() []string { return e.losses }

// LosesRight stands in each loss between who has it and its cause.
const LosesRight = " loses a right: "

// caller is a key, or a service account with a policy of its own.
type caller struct {
	name   string // with the word for its kind
	rights miniopolicy.Rights
}

// noteLosses notes each right that who, as in "key alice", has at MinIO, but not with these translated policies.
func (e *Export) noteLosses(who string, rights ...miniopolicy.Policy) {
	e.callers = append(e.callers, caller{who, rights})
	for _, loss := range miniopolicy.Rights(rights).Losses() {
		e.losses = append(e.losses, who+LosesRight+loss)
	}
}

// Whose names the keys and service accounts whose rights pass a test.
func (e *Export) Whose(test func(miniopolicy.Rights) bool) (names []string) {
	for _, c := range e.callers {
		if test(c.rights) {
			names = append(names, c.name)
		}
	}
	return names
}

// plannedKey is a key, as one command adds it.
type plannedKey struct {
	metadata.PutKey
	copies []metadata.KeyPolicy // of all its policies, whether it has those or shares them
	notes  []string
	doubts []string // the notes that still matter after a review
	state  string   // see stateTag
}

// forReview reports whether the key is disabled until the operator has read its notes.
func (p plannedKey) forReview() bool { return strings.HasPrefix(p.state, inReview) }

// Keys returns all keys with their secrets, and with copies of the policies that they share.
func (e *Export) Keys() (keys []metadata.PutKey) {
	for _, planned := range e.keys {
		keys = append(keys, metadata.PutKey{Key: planned.Key, Policies: planned.copies})
	}
	return keys
}

// holder is a user or a service account that gets a key of its own.
type holder struct {
	name       string // at MinIO
	accessKeys []metadata.AccessKey
	policies   []miniopolicy.Policy // as they apply to it
	isUser     bool
	disabled   bool     // at MinIO
	doubts     []string // why it needs a review, apart from its policies
	notes      []string
}

// allows reports whether one of the holder's policies allows an action anywhere.
func (h holder) allows(action string) bool {
	return slices.ContainsFunc(h.policies, func(p miniopolicy.Policy) bool { return p.Allows(action) })
}

// localClaims are the only claims of a service account, unless its user has signed in at an identity provider.
var localClaims = []string{"accessKey", "parent", "exp", "sa-policy", "sessionPolicy", "sessionPolicy-extracted"}

// translate plans the import: it turns MinIO's users and service accounts into keys, and its policies and groups into
// named ones. If names is nil, it plans keys as 0.5.0 did, without named policies, groups or terms.
func translate(a *assets, names *naming) *Export {
	e := &Export{assets: a}
	if names != nil {
		e.planShared(names)
	}
	e.note("The export lacks the secret of MinIO's root user. " +
		"If applications use it, add a key for them with weedd s3 key add.")
	inheriting := e.planAccounts()
	for _, name := range sortedNames(a.users) {
		h := a.holderOfUser(name)
		h.accessKeys = append([]metadata.AccessKey{{ID: name, Secret: a.users[name].SecretKey}}, inheriting[name]...)
		e.add(h)
	}
	e.noteStrangers(a)
	return e
}

// planAccounts plans a key of its own for each service account that needs a review, and refuses those whose rights the
// export does not show. It returns the access keys of the others, by user.
func (e *Export) planAccounts() (inheriting map[string][]metadata.AccessKey) {
	inheriting = map[string][]metadata.AccessKey{}
	for _, name := range sortedNames(e.assets.accounts) {
		account := e.assets.accounts[name]
		if e.assets.isForeign(account) {
			e.refuse(name, fmt.Sprintf("This service account of %q has rights from LDAP, OpenID Connect or "+
				"former groups, which weedd cannot tell. Add a key for it with weedd s3 key add.", account.Parent))
			continue
		}
		accessKey := metadata.AccessKey{ID: name, Secret: account.SecretKey, Inactive: account.Status != "on"}
		if !e.hasOldForm() {
			account, accessKey.Terms = e.withTerms(name, account)
		}
		if asOwnKey := e.assets.holderOfAccount(account, accessKey); len(asOwnKey.doubts) > 0 {
			e.add(asOwnKey)
		} else {
			inheriting[account.Parent] = append(inheriting[account.Parent], accessKey)
		}
	}
	return inheriting
}

// hasOldForm reports whether the keys are planned as 0.5.0 made them: with copies of their policies, and without terms.
func (e *Export) hasOldForm() bool { return e.shared == nil }

func sortedNames[V any](byName map[string]V) []string { return slices.Sorted(maps.Keys(byName)) }

// withTerms moves the expiry and the own policy of a service account into the terms of its access key. It returns the
// account without what has moved, and those terms. A policy that needs a review, or that terms cannot hold, stays in
// the account, which then becomes a key of its own.
func (e *Export) withTerms(name string, account serviceAccount) (serviceAccount, metadata.Terms) {
	terms := metadata.Terms{ServiceAccount: true, Title: account.Name, Description: account.Description}
	if terms.Check() != nil { // weedd refuses the title or the description
		terms = metadata.Terms{ServiceAccount: true}
	}
	if account.expires() {
		terms.Expires, account.Expiration = account.Expiration.UTC(), &time.Time{}
	}
	own := account.ownPolicy()
	hasStatements := own != nil && len(own.Statement) > 0
	_, isOfUser := e.assets.users[account.Parent]
	isExpiryKnown := account.Expiration != nil
	if !hasStatements || !isOfUser || !isExpiryKnown || account.lacksVersion() {
		return account, terms
	}
	translation := miniopolicy.TranslateFor(account.Parent, name, *own)
	termsWithPolicy := terms
	termsWithPolicy.Policy, termsWithPolicy.Original = translation.Text(), own.String()
	if len(translation.Doubts) > 0 || termsWithPolicy.Check() != nil {
		return account, terms
	}
	account.SessionPolicy, account.Claims = nil, nil // so ownPolicy finds none
	e.noteOwnPolicy(name, translation)
	if account.Status == "on" {
		e.noteLosses("service account "+name, translation)
	}
	return account, termsWithPolicy
}

// lacksVersion reports whether the account's own policy has statements, but no Version. MinIO 2025-01 obeys such a
// policy, while 2023-08 refuses the account everything.
func (account serviceAccount) lacksVersion() bool {
	own := account.ownPolicy()
	return own != nil && len(own.Statement) > 0 && own.Version == ""
}

func (account serviceAccount) expires() bool {
	return account.Expiration != nil && account.Expiration.Unix() > 0
}

// noteOwnPolicy notes how the translation of a service account's own policy differs from the original.
func (e *Export) noteOwnPolicy(account string, p miniopolicy.Policy) {
	notes, warnings := p.Notes, p.Warnings
	asStored := metadata.KeyPolicy{Name: account, Text: p.Text()}
	if err := policy.CheckDenials(asStored, metadata.CheckBucketName); err != nil {
		notes, warnings = append(notes, err.Error()), append(warnings, err.Error())
	}
	for _, note := range notes {
		sentence := fmt.Sprintf("Service account %q has a policy of its own. %s", account, note)
		e.note(sentence)
		if slices.Contains(warnings, note) {
			e.warn(sentence)
		}
	}
}

// isForeign reports whether a service account has rights that the export does not show: from a group that its user has
// left, or from an identity provider.
func (a *assets) isForeign(account serviceAccount) bool {
	if _, isOfUser := a.users[account.Parent]; isOfUser {
		userHasLeft := func(group string) bool { return !slices.Contains(a.groups[group].Members, account.Parent) }
		return slices.ContainsFunc(account.Groups, userHasLeft)
	}
	// Its parent is root, or has signed in at a provider. Only the latter has groups or further claims.
	isOfProvider := func(claim string) bool { return !slices.Contains(localClaims, claim) }
	return len(account.Groups) > 0 || slices.ContainsFunc(sortedNames(account.Claims), isOfProvider)
}

// holderOfUser returns a user with its own policies and those of its enabled groups, but without access keys.
func (a *assets) holderOfUser(name string) holder {
	h := holder{name: name, isUser: true, disabled: a.users[name].Status != "enabled"}
	attached := strings.Split(a.userPolicies[name].Policy, ",")
	for _, groupName := range a.groupsOf(name) {
		if a.groups[groupName].Status == "enabled" {
			attached = append(attached, strings.Split(a.groupPolicies[groupName].Policy, ",")...)
		} else {
			h.doubts = append(h.doubts, fmt.Sprintf("User %q is in the disabled group %q, "+
				"so that group allows the key nothing. "+
				"MinIO 2025-01 refuses such a user everything, but 2023-08 does not.", name, groupName))
		}
	}
	slices.Sort(attached)
	for _, policyName := range slices.Compact(attached) {
		policyName = strings.TrimSpace(policyName)
		if d, exists := a.policies[policyName]; exists {
			h.policies = append(h.policies, miniopolicy.TranslateFor(name, policyName, d))
		} else if policyName != "" {
			note := fmt.Sprintf("Policy %q is attached, but does not exist at MinIO.", policyName)
			h.notes = append(h.notes, note)
		}
	}
	return h
}

// holderOfAccount describes a service account as a key of its own: it has its parent's policies, narrowed by its own
// policy. If the result has no doubts, the account can be an access key of its user instead.
func (a *assets) holderOfAccount(account serviceAccount, accessKey metadata.AccessKey) holder {
	h := holder{name: accessKey.ID, policies: []miniopolicy.Policy{miniopolicy.OfRoot()}}
	var parent holder // stays empty for a parent that is no user; such a parent is taken for root
	if _, isOfUser := a.users[account.Parent]; isOfUser {
		parent = a.holderOfUser(account.Parent)
		h.policies = parent.policies
	} else {
		h.doubts = append(h.doubts, fmt.Sprintf(doubtOfParent, account.Parent))
	}
	if own := account.ownPolicy(); own != nil {
		translation := miniopolicy.TranslateFor(account.Parent, accessKey.ID, *own)
		h.policies = []miniopolicy.Policy{miniopolicy.Narrowed(translation, h.policies)}
		h.doubts = append(h.doubts, fmt.Sprintf(doubtOfOwnPolicy, account.Parent))
	}
	if account.lacksVersion() {
		h.doubts = append(h.doubts, doubtOfVersion)
	}
	if account.Expiration == nil {
		h.doubts = append(h.doubts, doubtOfUnknownExpiry)
	} else if account.expires() {
		h.doubts = append(h.doubts, fmt.Sprintf(doubtOfExpiry, account.Expiration.UTC().Format(time.RFC3339)))
	}
	if len(h.doubts) > 0 { // only a key of its own needs to repeat its user's doubts
		h.doubts = append(h.doubts, parent.doubts...)
	}
	h.disabled = accessKey.Inactive || parent.disabled
	accessKey.Inactive = false // the whole key is disabled instead
	h.accessKeys = []metadata.AccessKey{accessKey}
	return h
}

const (
	doubtOfParent = "It is a service account of %q, which is no user in the export. " +
		"Its policy assumes that this is MinIO's root user; if not, remove the key."
	doubtOfOwnPolicy = "It is a service account of %q with a policy of its own. " +
		"The key may do what both allow, or less where their wildcards, NotResource or conditions overlap. " +
		"It will not follow changes of that user."
	doubtOfFurtherKey = "It will not follow changes of %q: its service accounts go on working " +
		"if you disable, narrow or remove only that user."
	doubtOfVersion = "Its policy has no Version. Older releases of MinIO refuse such an account everything, " +
		"while here the policy would be in force."
	doubtOfUnknownExpiry = "The export does not say whether it expires, and the source does not tell. " +
		"So it has no end here. Look it up with mc admin user svcacct info."
	doubtOfExpiry = "At MinIO it is valid until %s, but a key like those that 0.5.0 has imported does not expire. " +
		"From then on it must be disabled or removed."
)

// ownPolicy returns the policy that narrows the account, or nil if the account has all rights of its user.
func (account serviceAccount) ownPolicy() *miniopolicy.Document {
	if own := account.SessionPolicy; own != nil {
		if own.IsBlank() { // what is left of a policy that was removed
			return nil
		}
		return own
	}
	// An older MinIO exports no claims. There, an account without a policy always inherits.
	inherits := account.Claims == nil || account.Claims["sa-policy"] == "inherited-policy"
	if inherits {
		return nil
	}
	return &miniopolicy.Document{} // it has a policy that the export lacks, so it is allowed nothing
}

// add plans the key of a holder, or several keys if it has too many access keys for one.
func (e *Export) add(h holder) {
	e.note(h.notes...)
	usable := e.refuseUnusable(h.accessKeys)
	e.noteDifferentActions(h)
	copies, doubts := h.copiesOfPolicies()
	isOwnerless := !e.hasOldForm() || h.allows("s3:CreateBucket") // 0.5.0 gave the setting only to such keys
	if isOwnerless {
		e.note("Keys get the setting --ownerless-buckets. " +
			"So in a bucket that one creates it may do only what its policies allow, as at MinIO.")
	}
	for i, accessKeys := range slices.Collect(slices.Chunk(usable, metadata.MaxAccessKeysOfKey)) {
		name, notesOnName := h.nameOfKey(i)
		key := keyWith(name, accessKeys)
		key.OwnerlessBuckets = isOwnerless
		rights := e.rightsOf(h, name, copies, doubts)
		if i > 0 && !e.hasOldForm() { // 0.5.0 enabled such a key without a review
			rights.doubts = append(slices.Clone(rights.doubts), fmt.Sprintf(doubtOfFurtherKey, h.name))
		}
		if !h.disabled {
			e.noteLossesOfKey(name, rights)
		}
		for _, p := range rights.inForce {
			e.note(p.Notes...)
			e.warn(p.Warnings...)
		}
		e.warn(rights.warnings...)
		key.Attached, key.Groups = rights.attached, rights.groups
		key.Disabled = h.disabled || len(rights.doubts) > 0
		state, notesOnState := h.stateOfKey(name, rights)
		e.keys = append(e.keys, plannedKey{
			Key: key, Policies: rights.own, Whole: true,
			copies: copies,
			notes:  slices.Concat(rights.doubts, notesOnName, notesOnState, rights.warnings),
			doubts: rights.doubts,
			state:  state,
		})
	}
}

// refuseUnusable reports the access keys that weedd cannot store as refused, and returns the others.
func (e *Export) refuseUnusable(accessKeys []metadata.AccessKey) (usable []metadata.AccessKey) {
	const advice = " Give its applications another with weedd s3 key add, or weedd s3 key access add."
	for _, a := range accessKeys {
		if err := metadata.CheckAccessKey(metadata.Key{Name: "any"}.WithFirst(a)); err != nil {
			e.refuse(a.ID, err.Error()+advice)
		} else {
			usable = append(usable, a)
		}
	}
	return usable
}

// nameOfKey returns the name of the holder's key number i, from 0. If that is not the holder's name, a note says why.
func (h holder) nameOfKey(i int) (name string, notes []string) {
	if i > 0 {
		note := fmt.Sprintf("It has further service accounts of %q, since a key has at most %d access keys.",
			h.name, metadata.MaxAccessKeysOfKey)
		return miniopolicy.NameFor(fmt.Sprintf("%s %d", h.name, i+1)), []string{note}
	}
	name = miniopolicy.NameFor(h.name)
	if name != h.name {
		note := fmt.Sprintf("It is MinIO's %q, which cannot be the name of a key. "+
			"Its access keys stay the same.", h.name)
		return name, []string{note}
	}
	return name, nil
}

// keyWith returns a key with these access keys. If the first has terms, a hidden new one is put before it.
func keyWith(name string, accessKeys []metadata.AccessKey) metadata.Key {
	key := metadata.Key{Name: name, Further: accessKeys[1:]}.WithFirst(accessKeys[0])
	if !accessKeys[0].Terms.IsZero() { // the first access key of a key cannot have terms
		key = key.WithFirst(metadata.NewAccessKey())
		key.Hidden, key.Further = true, accessKeys
	}
	return key
}

// keyRights are the policies of one key, whether it shares them or has copies.
type keyRights struct {
	own              []metadata.KeyPolicy
	attached, groups []string
	inForce          []miniopolicy.Policy
	doubts, warnings []string
	howToSee         string // commands
}

const warningOfCopies = "Key %s has copies of its policies, and is in no group, so it keeps its rights " +
	"when you change a named policy or a group. weedd s3 key policy remove takes a copy away."

// rightsOf returns the rights of one of the holder's keys. The key shares the named policies and groups if it can.
// Otherwise it gets the copies of the holder's policies, with their doubts.
func (e *Export) rightsOf(h holder, keyName string, copies []metadata.KeyPolicy, doubts []string) keyRights {
	if s, can := e.share(h, keyName); can {
		return keyRights{
			attached: s.attached,
			groups:   s.groups,
			inForce:  s.translations,
			doubts:   slices.Concat(h.doubts, s.doubts),
			warnings: s.warnings,
			howToSee: "weedd s3 key list, and weedd s3 policy show NAME",
		}
	}
	warnings := metadata.DenialWarnings(keyName, copies)
	if !e.hasOldForm() && h.isUser && len(copies) > 0 {
		warnings = append(warnings, fmt.Sprintf(warningOfCopies, keyName))
	}
	return keyRights{
		own:      copies,
		inForce:  h.policies,
		doubts:   doubts,
		warnings: warnings,
		howToSee: "weedd s3 key policy list " + keyName + " --json",
	}
}

func (e *Export) noteLossesOfKey(name string, rights keyRights) {
	e.noteLosses("key "+name, rights.inForce...)
	if slices.ContainsFunc(rights.doubts, saysPoliciesDoNotFit) {
		e.losses = append(e.losses, "key "+name+LosesRight+policiesDoNotFit)
	}
}

// stateOfKey returns the value of the key's stateTag, and the notes that tell the operator why it is disabled.
func (h holder) stateOfKey(name string, rights keyRights) (state string, notes []string) {
	switch {
	case h.disabled:
		return disabled, []string{"It is disabled, as at MinIO."}
	case len(rights.doubts) > 0:
		const review = "It is disabled for review. See its policies with: %s. If you agree: weedd s3 key enable %s"
		return inReview + digestOf(rights.doubts), []string{
			fmt.Sprintf(review, rights.howToSee, name),
			"If it is to stay disabled, disable it at MinIO too, and repeat the import with --users.",
		}
	}
	return enabled, nil
}

// policiesDoNotFit begins the reason for the review of a key whose policies are too many or too long.
const policiesDoNotFit = "It has no policies, because they do not fit into one key."

func saysPoliciesDoNotFit(doubt string) bool { return strings.HasPrefix(doubt, policiesDoNotFit) }

// copiesOfPolicies returns the holder's policies as those of a single key, sorted by name, and all reasons for a
// review. If the policies do not fit into one key, it returns none, and that is a further reason.
func (h holder) copiesOfPolicies() (policies []metadata.KeyPolicy, doubts []string) {
	doubts = h.doubts
	for _, p := range h.policies {
		doubts = slices.Concat(doubts, p.Doubts)
		if !p.IsEmpty() {
			policies = append(policies, metadata.KeyPolicy{Name: miniopolicy.NameFor(p.Name), Text: p.Text()})
		}
	}
	if err := metadata.CheckKeyPolicies(policies); err != nil {
		const advice = "Create shorter ones with mc admin policy, and attach them."
		return nil, append(doubts, policiesDoNotFit+" "+err.Error()+" "+advice)
	}
	slices.SortFunc(policies, func(a, b metadata.KeyPolicy) int { return strings.Compare(a.Name, b.Name) })
	return policies, doubts
}

// noteDifferentActions notes the holder's actions that allow less or more here than at MinIO.
func (e *Export) noteDifferentActions(h holder) {
	if h.allows("s3:PutObject") {
		e.note("In a bucket that is not like MinIO, an upload with a public ACL needs s3:PutObjectAcl, " +
			"which no imported key has, and one with tags needs s3:PutObjectTagging.")
	}
	if h.allows("s3:GetBucketPolicy") || h.allows("s3:PutBucketCORS") {
		const wider = "Here a key with s3:GetBucketPolicy on an object's path may read that object's ACL, " +
			"and one with s3:PutBucketCors may set CORS rules. s3:* has both."
		e.note(wider)
		e.warn(wider)
	}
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
			e.note(fmt.Sprintf("%q has the policies %q, but gets no key, since it signs in through LDAP, "+
				"OpenID Connect or STS. For OpenID Connect see weedd s3 key trust.", name, mappings[name].Policy))
		}
	}
}

func (e *Export) note(sentences ...string) { e.notes = append(e.notes, sentences...) }

func (e *Export) warn(sentences ...string) { e.warnings = append(e.warnings, sentences...) }

func (e *Export) refuse(name, reason string) {
	notes := []string{fmt.Sprintf("The access key %.130q is not imported.", name), reason}
	e.refused = append(e.refused, Key{Name: miniopolicy.NameFor(name), Outcome: Refused, Notes: notes})
}
