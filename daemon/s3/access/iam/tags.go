package iam

import (
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// tags returns the tags in the parameters Tags.member.N.Key and Tags.member.N.Value, sorted by name. It checks their
// characters. metadata.CheckKeySettings checks their number and their length when they are stored.
func (c *call) tags() (tags []metadata.Pair, _ error) {
	for name := range c.Values {
		if member, isKey := strings.CutSuffix(name, ".Key"); isKey {
			tags = append(tags, metadata.Pair{Name: c.Values.Get(name), Value: c.Values.Get(member + ".Value")})
		}
	}
	if slices.ContainsFunc(tags, func(tag metadata.Pair) bool { return strings.ContainsAny(tag.Name+tag.Value, "\ufffe\uffff") }) {
		return nil, s3error.New(s3error.InvalidInput, "A tag has U+FFFE or U+FFFF, which XML cannot carry.")
	}
	slices.SortFunc(tags, compareTags)
	return tags, s3request.CheckTagText(tags)
}

func compareTags(a, b metadata.Pair) int { return strings.Compare(a.Name, b.Name) }

// withTags returns tags with those of the call. A new tag replaces an old one of the same name.
func (c *call) withTags(tags []metadata.Pair) ([]metadata.Pair, error) {
	added, err := c.tags()
	isReplaced := func(old metadata.Pair) bool {
		_, found := slices.BinarySearchFunc(added, old, compareTags)
		return found
	}
	return slices.SortedFunc(slices.Values(append(slices.DeleteFunc(slices.Clone(tags), isReplaced), added...)), compareTags), err
}

// withoutTags returns tags without those that the call names.
func (c *call) withoutTags(tags []metadata.Pair) ([]metadata.Pair, error) {
	removed := map[string]bool{}
	for name := range c.Values {
		if strings.HasPrefix(name, "TagKeys.member.") {
			removed[c.Values.Get(name)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(tags), func(tag metadata.Pair) bool { return removed[tag.Name] }), nil
}

// tagEdit is withTags or withoutTags.
type tagEdit func(*call, []metadata.Pair) ([]metadata.Pair, error)

func (edit tagEdit) ofUser(c *call) error {
	_, err := c.admin.ChangeKey(c.ctx, c.userName(), func(key *metadata.Key) (err error) {
		key.Tags, err = edit(c, key.Tags)
		return err
	})
	return err
}

func (edit tagEdit) ofPolicy(c *call) error {
	return c.changePolicy(func(p *metadata.NamedPolicy) (err error) {
		p.Tags, err = edit(c, p.Tags)
		return err
	})
}

var addTags, removeTags tagEdit = (*call).withTags, (*call).withoutTags

func listUserTags(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	return c.writePageOfTags(user.Key.Tags)
}

func listPolicyTags(c *call) error {
	p, err := c.policy()
	if err != nil {
		return err
	}
	return c.writePageOfTags(p.Tags)
}

func (c *call) writePageOfTags(all []metadata.Pair) error {
	tags, err := page(c, all, func(tag metadata.Pair) string { return tag.Name })
	writeTags(c.result, tags)
	return err
}

func writeTags(d *s3request.Document, tags []metadata.Pair) {
	d.Open("Tags")
	for _, tag := range tags {
		d.Open("member").Text("Key", tag.Name).Text("Value", tag.Value).Close()
	}
	d.Close()
}
