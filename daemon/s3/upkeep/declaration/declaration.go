// Package declaration gives the store what the configuration declares. That is keys, buckets, named policies and groups.
// The metadata applies each of them once (metadata.Mark), so every master sends its own at every start.
package declaration

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
)

// KeyName is the name of the key of s3.access_key. Since it is always the same, another access key replaces
// the one before.
const KeyName = "declared"

// Declaration is what a configuration asks for.
type Declaration struct {
	Key     *metadata.Key // that of s3.access_key; nil for none; see NewKey
	Keys    []Key         // those of a Document
	Buckets []Bucket

	Policies []Policy
	Groups   []Group

	LikeMinIO bool // a new bucket gets that mark, unless it says otherwise
}

// NewKey returns the key of s3.access_key, which may do everything in S3.
func NewKey(accessKey, secret string) (*metadata.Key, error) {
	key := metadata.Key{Name: KeyName, AccessKey: accessKey, Secret: secret, MayCreate: true, AllBuckets: rights.Own}
	return &key, metadata.CheckAccessKey(key)
}

// Bucket is a declared bucket.
type Bucket struct {
	Name       string     `toml:"name"`
	Anonymous  string     `toml:"anonymous"` // a key of anonymousActions
	Versioning bool       `toml:"versioning"`
	CORS       []CORSRule `toml:"cors"`
	LikeMinIO  *bool      `toml:"like_minio"` // nil if it is left out

	ExpectEvery  string        `toml:"expect_every"`
	ExpectPrefix string        `toml:"expect_prefix"`
	Every        time.Duration `toml:"-"` // from ExpectEvery
}

func (b Bucket) expectation() metadata.Expectation {
	return metadata.Expectation{Every: b.Every, Prefix: b.ExpectPrefix}
}

func (b Bucket) isLikeMinIO(byDefault bool) bool {
	if b.LikeMinIO == nil {
		return byDefault
	}
	return *b.LikeMinIO
}

// anonymousActions has what everybody may do, by the words of `mc anonymous set`.
var anonymousActions = map[string][]string{
	"none":     nil,
	"download": downloadActions,
	"upload":   uploadActions,
	"public":   slices.Concat(downloadActions, uploadActions),
}

const getLocation = "s3:GetBucketLocation"

var (
	downloadActions = []string{getLocation, "s3:ListBucket", "s3:GetObject"}
	uploadActions   = []string{"s3:ListBucketMultipartUploads", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"}
)

// ParseBuckets reads items such as "photos" and "site:download".
func ParseBuckets(items []string) ([]Bucket, error) {
	var buckets []Bucket
	for _, item := range items {
		name, word, _ := strings.Cut(item, ":")
		if err := metadata.CheckBucketName(name); err != nil {
			return nil, err
		}
		if word == "" || word == "private" {
			word = "none"
		}
		if _, known := anonymousActions[word]; !known {
			return nil, fmt.Errorf("%.80q has an unknown policy; after the colon, write what everybody may do: none, download, upload or public", item)
		}
		if slices.ContainsFunc(buckets, func(b Bucket) bool { return b.Name == name }) {
			return nil, fmt.Errorf("%q is listed twice; remove one", name)
		}
		buckets = append(buckets, Bucket{Name: name, Anonymous: word})
	}
	return buckets, nil
}

// policy returns the bucket's policy, "" for none. mc anonymous can undo it only if the bucket and its objects have a statement each.
func (b Bucket) policy() string {
	actions := anonymousActions[b.Anonymous]
	if len(actions) == 0 {
		return ""
	}
	isOnBucket := func(action string) bool { return strings.Contains(action, "Bucket") }
	onBucket := slices.DeleteFunc(slices.Clone(actions), func(action string) bool { return !isOnBucket(action) })
	if !slices.Contains(onBucket, getLocation) {
		onBucket = append(onBucket, getLocation)
	}
	return policyOf(allowEverybody(onBucket, b.Name), allowEverybody(slices.DeleteFunc(slices.Clone(actions), isOnBucket), b.Name+"/*"))
}

// releasedPolicy is what policy was before 0.6.0.
func (b Bucket) releasedPolicy() string {
	return policyOf(allowEverybody(anonymousActions[b.Anonymous], b.Name, b.Name+"/*"))
}

func policyOf(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

func allowEverybody(actions []string, resources ...string) string {
	const format = `{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["%s"],"Resource":["arn:aws:s3:::%s"]}`
	return fmt.Sprintf(format, strings.Join(actions, `","`), strings.Join(resources, `","arn:aws:s3:::`))
}

// isContradictedBy reports whether policy, which the bucket has now, is exactly what another word for
// anonymous access would declare. A policy that the operator has written contradicts nothing.
func (b Bucket) isContradictedBy(policy string) bool {
	for word := range anonymousActions {
		other := Bucket{Name: b.Name, Anonymous: word}
		if word != b.Anonymous && (other.policy() == policy || other.releasedPolicy() == policy) {
			return true
		}
	}
	return false
}
