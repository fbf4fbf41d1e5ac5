package s3request

import (
	"cmp"
	"encoding/xml"
	"maps"
	"slices"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
)

// ParseCannedACL reads the value of x-amz-acl, or of a form's field acl. "" is private.
func ParseCannedACL(text string) (rights.ACL, error) {
	switch acl := rights.ACL(text); acl {
	case rights.Private, rights.PublicRead, rights.PublicReadWrite, rights.AuthenticatedRead:
		return acl, nil
	case "private", "bucket-owner-read", "bucket-owner-full-control": // a bucket's owner always has all rights
		return rights.Private, nil
	case "aws-exec-read", "log-delivery-write":
		return "", s3error.New(s3error.NotImplemented, "weedd does not support the ACL %s.", text)
	}
	return "", InvalidArgument("x-amz-acl", text, "must be private, public-read, public-read-write or authenticated-read")
}

// KnownACL returns what policies see of a canned ACL: its text, or "" if weedd has no such ACL.
func KnownACL(text string) string {
	if _, err := ParseCannedACL(text); err != nil {
		return ""
	}
	return text
}

// grant gives a permission to a key, or to a group.
type grant struct {
	ID         string `xml:"Grantee>ID"`
	Email      string `xml:"Grantee>EmailAddress"`
	Group      string `xml:"Grantee>URI"`
	Permission string
}

const (
	allUsers           = "http://acs.amazonaws.com/groups/global/AllUsers"
	authenticatedUsers = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
)

// grantsOf returns a canned ACL in full.
func grantsOf(acl rights.ACL, owner string) (grants []grant) {
	switch acl {
	case rights.PublicRead:
		grants = []grant{{Group: allUsers, Permission: "READ"}}
	case rights.PublicReadWrite:
		grants = []grant{{Group: allUsers, Permission: "READ"}, {Group: allUsers, Permission: "WRITE"}}
	case rights.AuthenticatedRead:
		grants = []grant{{Group: authenticatedUsers, Permission: "READ"}}
	}
	return append(grants, grant{ID: owner, Permission: "FULL_CONTROL"})
}

// ReadACL reads the ACL that a request puts on a bucket or an object of owner. That is a canned one
// in the header, or a document that equals a canned one.
func (r *Request) ReadACL(owner string) (rights.ACL, error) {
	document, err := r.Document(MaxSettingSize, signature.BodyOptions{})
	switch canned := r.Header("X-Amz-Acl"); {
	case err != nil:
		return "", err
	case canned != "" && len(document) > 0:
		return "", s3error.New(s3error.UnexpectedContent, "A request with x-amz-acl must have no body.")
	case canned != "":
		return ParseCannedACL(canned)
	case len(document) == 0:
		return "", s3error.New(s3error.MissingSecurityHeader, "The request needs the header x-amz-acl, or an AccessControlPolicy as its body.")
	}
	return parseACL(document, owner, r.Key != "")
}

// parseACL returns the canned ACL that has the same grants as a document AccessControlPolicy. It
// refuses any other set of grants. An object may get the document of one that has another owner, as s3cmd gives each copy
// that of its source. The owner stays, and has no right to the object anyway.
func parseACL(document []byte, owner string, ofObject bool) (rights.ACL, error) {
	var policy struct {
		XMLName xml.Name `xml:"AccessControlPolicy"`
		Owner   string   `xml:"Owner>ID"`
		Grants  []grant  `xml:"AccessControlList>Grant"`
	}
	if err := DecodeXML(document, &policy); err != nil {
		return "", s3error.New(s3error.MalformedACLError, "%v", err)
	}
	if ofObject && slices.Contains(policy.Grants, grant{ID: policy.Owner, Permission: "FULL_CONTROL"}) {
		owner = cmp.Or(policy.Owner, owner)
	}
	if policy.Owner != "" && policy.Owner != owner {
		return "", s3error.New(s3error.AccessDenied, "An ACL cannot change the owner.")
	}
	for _, g := range policy.Grants {
		if !slices.Contains([]string{"READ", "WRITE", "READ_ACP", "WRITE_ACP", "FULL_CONTROL"}, g.Permission) {
			return "", s3error.New(s3error.MalformedACLError, "%.40q is not a permission.", g.Permission)
		}
	}
	given := setOf(policy.Grants)
	for _, acl := range []rights.ACL{rights.Private, rights.PublicRead, rights.PublicReadWrite, rights.AuthenticatedRead} {
		if maps.Equal(given, setOf(grantsOf(acl, owner))) {
			return acl, nil
		}
	}
	return "", s3error.New(s3error.NotImplemented,
		"weedd supports only ACLs that equal private, public-read, public-read-write or authenticated-read. An admin can give other keys rights on a bucket.")
}

func setOf(grants []grant) map[grant]bool {
	set := map[grant]bool{}
	for _, g := range grants {
		set[g] = true
	}
	return set
}

// ACLDocument returns the document AccessControlPolicy.
func ACLDocument(acl rights.ACL, owner string) *Document {
	const grantee = `xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type=`
	d := NewDocument("AccessControlPolicy").Owner("Owner", owner).Open("AccessControlList")
	for _, g := range grantsOf(acl, owner) {
		d.Open("Grant")
		if g.Group != "" {
			d.OpenWith("Grantee", grantee+`"Group"`).Text("URI", g.Group).Close()
		} else {
			d.OpenWith("Grantee", grantee+`"CanonicalUser"`).Text("ID", g.ID).Text("DisplayName", g.ID).Close()
		}
		d.Text("Permission", g.Permission).Close()
	}
	return d
}
