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

// tagUser adds tags to a user. A new tag replaces an old one of the same name.
func tagUser(c *call) error {
	added, err := c.tags()
	if err != nil {
		return err
	}
	isReplaced := func(old metadata.Pair) bool {
		_, found := slices.BinarySearchFunc(added, old, compareTags)
		return found
	}
	return c.changeUser(func(key *metadata.Key) {
		key.Tags = append(slices.DeleteFunc(slices.Clone(key.Tags), isReplaced), added...)
		slices.SortFunc(key.Tags, compareTags)
	})
}

func untagUser(c *call) error {
	removed := map[string]bool{}
	for name := range c.Values {
		if strings.HasPrefix(name, "TagKeys.member.") {
			removed[c.Values.Get(name)] = true
		}
	}
	return c.changeUser(func(key *metadata.Key) {
		key.Tags = slices.DeleteFunc(slices.Clone(key.Tags), func(tag metadata.Pair) bool { return removed[tag.Name] })
	})
}

func listUserTags(c *call) error {
	user, err := c.user()
	if err != nil {
		return err
	}
	tags, err := page(c, user.Key.Tags, func(tag metadata.Pair) string { return tag.Name })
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
