package declaration

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// Document is the text of s3.declaration.
type Document struct {
	Keys    []Key    `toml:"keys"`
	Buckets []Bucket `toml:"buckets"`

	Policies []Policy `toml:"policies"`
	Groups   []Group  `toml:"groups"`
}

// Key is a key of a Document.
type Key struct {
	Name          string            `toml:"name"`
	AccessKey     string            `toml:"access_key"` // "" for its name
	SecretFile    string            `toml:"secret_file"`
	Admin         bool              `toml:"admin"`
	CreateBuckets bool              `toml:"create_buckets"`
	RequestLimit  int               `toml:"request_limit"`
	Read          []string          `toml:"read"`
	Write         []string          `toml:"write"`
	Own           []string          `toml:"own"`
	Policies      map[string]string `toml:"policies"` // their texts, by name
	Attach        []string          `toml:"attach"`   // named policies
	Groups        []string          `toml:"groups"`

	Secret string `toml:"-"` // from SecretFile
}

// command returns what adds k, with all its rights and policies at once.
func (k Key) command() metadata.Command {
	access := metadata.DeclaredAccess{ByName: true, Rights: map[string]rights.Right{}, Policies: k.policies()}
	for right, buckets := range map[rights.Right][]string{rights.Read: k.Read, rights.Write: k.Write, rights.Own: k.Own} {
		for _, bucket := range buckets {
			access.Rights[bucket] = max(access.Rights[bucket], right)
		}
	}
	key := metadata.Key{Name: k.Name, AccessKey: k.accessKey(), Secret: k.Secret, Admin: k.Admin, MayCreate: k.CreateBuckets, RequestLimit: k.RequestLimit}
	key.Attached, key.Groups = sorted(k.Attach), sorted(k.Groups)
	return metadata.Command{Caller: admin, DeclareKey: &key, DeclaredAccess: access}
}

// policies returns them sorted by name.
func (k Key) policies() (list []metadata.KeyPolicy) {
	for _, name := range slices.Sorted(maps.Keys(k.Policies)) {
		list = append(list, metadata.KeyPolicy{Name: name, Text: k.Policies[name]})
	}
	return list
}

func (k Key) accessKey() string { return cmp.Or(k.AccessKey, k.Name) }

// Add adds a document to d, and returns all its mistakes. It does not look at the secrets.
func (d *Declaration) Add(doc Document) (mistakes error) {
	for _, b := range doc.Buckets {
		b.Anonymous = cmp.Or(b.Anonymous, "none")
		if err := d.checkBucket(b); err != nil {
			mistakes = errors.Join(mistakes, fmt.Errorf("bucket %.80q: %w", b.Name, err))
		}
		d.Buckets = append(d.Buckets, b)
	}
	for _, p := range doc.Policies {
		if err := d.checkPolicy(p); err != nil {
			mistakes = errors.Join(mistakes, fmt.Errorf("policy %.80q: %w", p.Name, err))
		}
		d.Policies = append(d.Policies, p)
	}
	for _, g := range doc.Groups {
		if err := d.checkGroup(g); err != nil {
			mistakes = errors.Join(mistakes, fmt.Errorf("group %.80q: %w", g.Name, err))
		}
		d.Groups = append(d.Groups, g)
	}
	for _, k := range doc.Keys {
		if err := d.checkKey(k); err != nil {
			mistakes = errors.Join(mistakes, fmt.Errorf("key %.80q: %w", k.Name, err))
		}
		d.Keys = append(d.Keys, k)
	}
	return mistakes
}

// Warnings says what the declared policies name to no effect.
func (d *Declaration) Warnings() (warnings []string) {
	for _, k := range d.Keys {
		warnings = append(warnings, metadata.DenialWarnings(k.Name, k.policies())...)
		for _, p := range k.policies() {
			warnings = append(warnings, policy.Warnings(p, metadata.CheckBucketName)...)
		}
	}
	for _, p := range d.Policies {
		warnings = append(warnings, p.warnings()...)
	}
	return warnings
}

func (d *Declaration) hasBucket(name string) bool {
	return slices.ContainsFunc(d.Buckets, func(b Bucket) bool { return b.Name == name })
}

func (d *Declaration) checkBucket(b Bucket) error {
	if d.hasBucket(b.Name) {
		return errors.New("is declared twice, here or in s3.buckets; remove one")
	}
	if _, known := anonymousActions[b.Anonymous]; !known {
		return fmt.Errorf("anonymous is %.80q; write what everybody may do: none, download, upload or public", b.Anonymous)
	}
	_, err := CheckCORS(b.CORS)
	return cmp.Or(metadata.CheckBucketName(b.Name), err, b.expectation().Check())
}

func (d *Declaration) checkKey(k Key) error {
	switch {
	case k.Name == KeyName:
		return errors.New("that is the name of the key of s3.access_key; choose another")
	case slices.ContainsFunc(d.Keys, func(other Key) bool { return other.Name == k.Name }):
		return errors.New("is declared twice; remove one")
	case slices.ContainsFunc(d.Keys, func(other Key) bool { return other.accessKey() == k.accessKey() }), d.Key != nil && d.Key.AccessKey == k.accessKey():
		return fmt.Errorf("another declared key has the access key %.80q; give one of them another access_key", k.accessKey())
	case k.SecretFile == "":
		return errors.New("has no secret, and there is no default; name its file in secret_file")
	}
	for _, bucket := range slices.Concat(k.Read, k.Write, k.Own) {
		if !d.hasBucket(bucket) {
			return fmt.Errorf("the bucket %.80q is not declared; add it under [[buckets]], even if it exists already", bucket)
		}
	}
	k.Secret = "any"
	key := *k.command().DeclareKey
	return cmp.Or(metadata.CheckAccessKey(key), metadata.CheckKeySettings(key), metadata.CheckKeyPolicies(k.policies()), d.checkDeclared(k.Attach, k.Groups))
}

// CORSRule is a rule as operators write it.
type CORSRule struct {
	ID            string   `toml:"id" json:"id,omitempty"`
	Origins       []string `toml:"origins" json:"origins,omitempty"`
	Methods       []string `toml:"methods" json:"methods,omitempty"`
	Headers       []string `toml:"headers" json:"headers,omitempty"`
	ExposeHeaders []string `toml:"expose_headers" json:"expose_headers,omitempty"`
	MaxAgeSeconds *int     `toml:"max_age_seconds" json:"max_age_seconds,omitempty"`
}

// corsRules returns those of a bucket that Declaration.Add has checked.
func (b Bucket) corsRules() []s3rules.CORSRule {
	rules, _ := CheckCORS(b.CORS)
	return rules
}

// CheckCORS returns rules as a bucket has them, or says why S3 would refuse them.
func CheckCORS(written []CORSRule) (rules []s3rules.CORSRule, _ error) {
	for i, w := range written {
		rule := s3rules.CORSRule(w)
		if len(rule.Origins) == 0 || len(rule.Methods) == 0 {
			return nil, fmt.Errorf("CORS rule %d needs origins and methods", i+1)
		}
		if err := rule.Check(); err != nil {
			return nil, fmt.Errorf("CORS rule %d: %w", i+1, err)
		}
		rules = append(rules, rule)
	}
	return rules, s3rules.CheckCORS(rules)
}
