package lifecycle

import (
	"cmp"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
)

// If several rules with NewerNoncurrentVersions select an object, MinIO obeys only the first. weedd obeys all, as
// Amazon does, and so would delete versions that MinIO keeps.

// keeping is what a rule says about the last versions. It is read also from a rule that weedd would refuse.
type keeping struct {
	id, prefix     string
	versions, days int // versions is 0 if the rule is disabled, or names no number
}

func keepingOf(rule *element) keeping {
	if strings.TrimSpace(rule.child("Status").text()) != "Enabled" {
		return keeping{}
	}
	filter, old := rule.child("Filter"), rule.child("NoncurrentVersionExpiration")
	k := keeping{id: rule.child("ID").text()}
	k.prefix = cmp.Or(filter.child("And").child("Prefix"), filter.child("Prefix"), rule.child("Prefix")).text()
	k.versions, _ = old.child("NewerNoncurrentVersions").count()
	k.days, _ = old.child("NoncurrentDays").count()
	return k
}

// overrules reports whether k may keep a version that a later rule deletes. Tags and sizes are taken to match.
func (k keeping) overrules(later keeping) bool {
	overlaps := strings.HasPrefix(k.prefix, later.prefix) || strings.HasPrefix(later.prefix, k.prefix)
	keepsMore := k.versions > later.versions || k.days > max(later.days, 1)
	return overlaps && keepsMore
}

// findOverruled returns a refusal for each rule that would delete more here than at MinIO, by its index.
func findOverruled(top *element) map[int]error {
	refusals := map[int]error{}
	var earlier []keeping
	for i, rule := range top.all("Rule") {
		this := keepingOf(rule)
		if this.versions == 0 {
			continue
		}
		for _, k := range earlier {
			if k.overrules(this) {
				refusals[i] = s3error.New(s3error.InvalidRequest,
					"Rule %d would delete versions that the earlier rule %q keeps. MinIO obeys only the first such rule, "+
						"but weedd obeys all. Give them prefixes that do not overlap.", i+1, k.id)
				break
			}
		}
		earlier = append(earlier, this)
	}
	return refusals
}

// FindOverruled is for an import. It returns a refusal for each rule of MinIO's document that would delete more here.
func FindOverruled(document []byte) (map[int]error, error) {
	var top element
	if err := s3request.DecodeXML(document, &top); err != nil {
		return nil, err
	}
	return findOverruled(&top), nil
}

// checkOverruled refuses such a rule if it has no age, since only MinIO allows that. One with an age has Amazon's meaning.
func checkOverruled(top *element) error {
	refusals := findOverruled(top)
	for i, rule := range top.all("Rule") {
		if refusals[i] != nil && keepingOf(rule).days == 0 {
			return refusals[i]
		}
	}
	return nil
}
