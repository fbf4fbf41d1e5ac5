package accesscheck

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
	"weedd/daemon/s3/s3import"
	"weedd/daemon/s3/s3import/minioiam"
	"weedd/daemon/s3/targets/s3client"
)

// The check runs while the applications are stopped, so it is bounded.
const (
	maxVisits   = 2000 // of a bucket by an access key; but each access key visits at least one
	maxPrefixes = 8    // in one visit
)

// missingName ends the key of an object that no bucket has.
const missingName = "weedd-import-looks-for-no-such-object"

// caller is one access key, or without an id everybody.
type caller struct {
	metadata.AccessKey
	planned   metadata.PutKey
	stored    metadata.Answer // its key in weedd; empty if there is none
	resources []string        // that its policies name

	sent        int
	differences []Difference
}

func (who *caller) isAnonymous() bool { return who.ID == "" }

func (c Comparison) ask(ctx context.Context, q metadata.Query) (answer metadata.Answer, err error) {
	q.Caller = metadata.Caller{Admin: true}
	err = s3import.Repeat(ctx, func() error {
		answer, err = c.Store.Ask(ctx, q)
		return err
	})
	return answer, err
}

// callers returns the anonymous caller, followed by one for each access key. With an error it returns those so far.
func (c Comparison) callers(ctx context.Context) ([]*caller, error) {
	anonymous := &caller{}
	callers := []*caller{anonymous}
	for _, planned := range c.Keys {
		stored, err := c.ask(ctx, metadata.Query{GetKey: &planned.Key.Name})
		if err != nil && s3error.CodeOf(err) != s3error.NoSuchEntity {
			return callers, err
		}
		resources := resourcesOfKey(planned.Policies)
		for _, a := range planned.Key.AccessKeys() {
			callers = append(callers, &caller{AccessKey: a, planned: planned, stored: stored, resources: resources})
		}
	}
	return callers, nil
}

func resourcesOfKey(policies []metadata.KeyPolicy) (resources []string) {
	for _, p := range policies {
		documents := []policy.Document{{Name: p.Name, Text: p.Text}}
		if parsed, _, err := policy.ParseOfKey(cluster.ProtocolVersion, documents); err == nil {
			resources = append(resources, resourcesOf(parsed.Statements)...)
		}
	}
	return resources
}

func resourcesOf(statements []policy.Statement) (resources []string) {
	for _, s := range statements {
		resources = append(resources, s.Resources.Members...)
	}
	return resources
}

// isChangedFor reports whether the operator has given the key more in a bucket than the import did.
func (who *caller) isChangedFor(bucket string) bool {
	key := who.stored.Key
	if key == nil {
		return false
	}
	// No import gives a right to one bucket or to all, so such a right is from the operator.
	hasRight := key.AllBuckets != rights.None || who.stored.Rights[bucket] != rights.None
	if hasRight || key.Disabled != who.planned.Key.Disabled {
		return true
	}
	hasOtherPolicies := !slices.Equal(who.stored.Policies, who.planned.Policies)
	return hasOtherPolicies && !minioiam.IsUnedited(who.stored)
}

func (who *caller) dependsOnConnection() bool {
	depends := func(p metadata.KeyPolicy) bool { return miniopolicy.DependsOnConnection(p.Text) }
	return slices.ContainsFunc(who.planned.Policies, depends)
}

// bucketsAmong returns the buckets in which a caller tries reads. The anonymous caller gets all. An access key gets an
// equal share of maxVisits, and spends that first on the buckets that its policies name.
func (who *caller) bucketsAmong(all []string, callerCount int) []string {
	if who.isAnonymous() {
		return all
	}
	var named, others []string
	for _, bucket := range all {
		isInBucket := func(resource string) bool { return strings.HasPrefix(resource+"/", bucket+"/") }
		if slices.ContainsFunc(who.resources, isInBucket) {
			named = append(named, bucket)
		} else {
			others = append(others, bucket)
		}
	}
	bucketsPerCaller := max(1, maxVisits/callerCount)
	return append(named, others...)[:min(bucketsPerCaller, len(all))]
}

// sample returns the reads of one visit. For the top of the bucket, and for each prefix that a policy names, it has a
// listing, a missing object, and the first object with and without a leading slash. A listing comes first, since only
// its refusal can name the region.
func (c Comparison) sample(
	ctx context.Context, who *caller, name string,
) (_ *metadata.Bucket, reads []s3client.Request, _ error) {
	ref := metadata.BucketRef{Name: name}
	answer, err := c.ask(ctx, metadata.Query{Bucket: ref, GetBucket: new(policy.GetBucketPolicy)})
	if err != nil {
		return nil, nil, err
	}
	resources := who.resources
	if parsed, err := policy.Parse(name, answer.Bucket.Policy); err == nil {
		resources = slices.Concat(resources, resourcesOf(parsed.Statements))
	}
	for _, prefix := range prefixesIn(name, resources) {
		listed, err := c.ask(ctx, metadata.Query{Bucket: ref, ListObjects: &metadata.Page{Prefix: prefix, Limit: 1}})
		if err != nil {
			return nil, nil, err
		}
		listing := url.Values{"list-type": {"2"}, "prefix": {prefix}, "delimiter": {"/"}, "max-keys": {"1"}}
		reads = append(reads, s3client.Request{Method: http.MethodGet, Query: listing}, head(prefix+missingName))
		for _, o := range listed.Objects {
			reads = append(reads, head(o.Key), head("/"+o.Key))
		}
	}
	return answer.Bucket, reads, nil
}

func head(key string) s3client.Request { return s3client.Request{Method: http.MethodHead, Key: key} }

// prefixesIn returns "", and the key of each resource in the bucket up to its first wildcard, at most maxPrefixes.
func prefixesIn(bucket string, resources []string) []string {
	prefixes := []string{""}
	for _, resource := range resources {
		bucketPattern, prefix, _ := strings.Cut(resource, "/")
		if i := strings.IndexAny(prefix, "*?"); i >= 0 {
			prefix = prefix[:i]
		}
		matches, _ := path.Match(bucketPattern, bucket)
		if matches && !slices.Contains(prefixes, prefix) && len(prefixes) < maxPrefixes {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

func describe(bucket string, read s3client.Request) string {
	if read.Key == "" {
		return fmt.Sprintf("the listing of %s/%s", bucket, read.Query.Get("prefix"))
	}
	if prefix, isMissing := strings.CutSuffix(read.Key, missingName); isMissing {
		return fmt.Sprintf("HEAD of a missing object in %s/%s", bucket, prefix)
	}
	return fmt.Sprintf("HEAD of %s/%s", bucket, read.Key)
}
