package minioiam

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
)

// An imported key has its origin in three tags: these two, and metadata.ImportDigestTag. Backups and masters with 0.5.0
// keep tags.
const (
	sourceTag = "weedd:import-source"
	stateTag  = "weedd:import-state"
)

// The states in which an import leaves a key. inReview is followed by a digest of the reasons, so new reasons need a
// new review.
const (
	enabled  = "enabled"
	disabled = "disabled"
	inReview = "review "

	lateReview  = inReview + "late"  // see Options.ReviewsLate
	staleReview = inReview + "stale" // see storedShared
)

// storedKey is a key of the store, without its secrets.
type storedKey struct {
	metadata.Key
	policies []metadata.KeyPolicy
}

func tagOf(key metadata.Key, name string) string {
	if i := slices.IndexFunc(key.Tags, func(tag metadata.Pair) bool { return tag.Name == name }); i >= 0 {
		return key.Tags[i].Value
	}
	return ""
}

func otherTags(key metadata.Key) []metadata.Pair {
	return slices.DeleteFunc(slices.Clone(key.Tags), func(tag metadata.Pair) bool {
		return tag.Name == sourceTag || tag.Name == stateTag || tag.Name == metadata.ImportDigestTag
	})
}

// originTags returns the tags for a key that an import is about to store.
func (k storedKey) originTags(source, state string) []metadata.Pair {
	return []metadata.Pair{
		{Name: metadata.ImportDigestTag, Value: k.digest()},
		{Name: sourceTag, Value: source},
		{Name: stateTag, Value: state},
	}
}

// digest returns a hash of what an import sets in a key, apart from its state. It leaves out the secrets, which could
// be guessed from a hash. A further access key with a new secret shows all the same, by its new time of creation.
func (k storedKey) digest() string {
	parts := []string{fmt.Sprintln(k.AccessKey, k.Hidden, k.Inactive, k.OwnerlessBuckets)}
	for _, a := range k.Further {
		parts = append(parts, fmt.Sprintln(a.ID, a.Inactive, a.Created.Unix()))
	}
	if len(k.Attached)+len(k.Groups) > 0 {
		parts = append(parts, fmt.Sprintln(k.Attached, k.Groups))
	}
	for _, p := range k.policies {
		parts = append(parts, p.Name, p.Text)
	}
	return digestOf(parts)
}

func digestOf(parts []string) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// hasOwnSettings reports whether the key has a setting or a tag that no import gives.
func (k storedKey) hasOwnSettings() bool {
	withoutOrigin := k.Key
	withoutOrigin.Tags = otherTags(k.Key)
	onlyImportable := metadata.Key{
		Disabled: k.Disabled, OwnerlessBuckets: k.OwnerlessBuckets, Attached: k.Attached, Groups: k.Groups,
	}
	return !withoutOrigin.HasSettingsOf(&onlyImportable)
}

// IsUnedited reports whether the answer to Query.GetKey has a key as an import has left it.
func IsUnedited(a metadata.Answer) bool { return storedKey{*a.Key, a.Policies}.isUnedited() }

// isUnedited reports whether the key is as an import has left it. Enabling it after a review is no edit.
func (k storedKey) isUnedited() bool {
	state := tagOf(k.Key, stateTag)
	wasLeftDisabled := state == disabled
	keepsState := strings.HasPrefix(state, inReview) || k.Disabled == wasLeftDisabled
	return keepsState && !k.hasOwnSettings() && k.digest() == tagOf(k.Key, metadata.ImportDigestTag)
}

// looksImported reports whether a key has the form that the import of 0.5.0 gave it. That release set no tags.
func (k storedKey) looksImported() bool {
	hasLaterFeatures := len(k.Tags)+len(k.Attached)+len(k.Groups) > 0
	if hasLaterFeatures || k.Name != miniopolicy.NameFor(k.AccessKey) || k.hasOwnSettings() {
		return false
	}
	isHandwritten := func(p metadata.KeyPolicy) bool { return !miniopolicy.IsTranslation(p.Text) }
	return !slices.ContainsFunc(k.policies, isHandwritten)
}
