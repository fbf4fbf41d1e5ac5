package metadata

import (
	"sync"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
)

// SharedVersion is the protocol version that has introduced named policies, groups, and the terms of access keys.
const SharedVersion = 6

// BuiltInPolicies returns the named policies that every store has. Apply decides by them, so they never change.
// Those of MinIO are what package miniopolicy makes of their originals.
func BuiltInPolicies() []NamedPolicy {
	allow := func(actions string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` + actions + `,"Resource":["arn:aws:s3:::*"]}]}`
	}
	everything := allow(`"Action":["s3:*"]`)
	asAtMinIO := allow(`"NotAction":["s3:DeleteBucketWebsite","s3:PutBucketAcl","s3:PutBucketOwnershipControls",` +
		`"s3:PutBucketPublicAccessBlock","s3:PutBucketWebsite","s3:PutObjectAcl","s3:PutObjectVersionAcl"]`)
	return []NamedPolicy{
		{Name: "AmazonS3FullAccess", Text: everything},
		{Name: "AmazonS3ReadOnlyAccess", Text: allow(`"Action":["s3:Get*","s3:List*"]`)},
		{Name: "consoleAdmin", Original: everything, Text: asAtMinIO},
		{Name: "readonly", Original: allow(`"Action":["s3:GetBucketLocation","s3:GetObject"]`), Text: allow(`"Action":["s3:GetBucketLocation","s3:GetObject","s3:GetObjectVersion"]`)},
		{Name: "readwrite", Original: everything, Text: asAtMinIO},
		{Name: "writeonly", Text: allow(`"Action":["s3:PutObject"]`)},
	}
}

var parsedBuiltIns = sync.OnceValue(func() map[string]*policy.OfKey {
	byName := map[string]*policy.OfKey{}
	for _, p := range BuiltInPolicies() {
		byName[p.Name], _, _ = policy.ParseOfKey(SharedVersion, []KeyPolicy{{Name: p.Name, Text: p.Text}}) // a test checks that they are valid
	}
	return byName
})

// IsBuiltIn reports whether the named policy is one of BuiltInPolicies.
func IsBuiltIn(name string) bool { return parsedBuiltIns()[name] != nil }

// ErrBuiltIn refuses to change or remove a policy that is built in.
func ErrBuiltIn(name string) error {
	return s3error.New(s3error.InvalidArgument, "The policy %q is built in, and cannot be changed or removed. Give yours another name.", name)
}
