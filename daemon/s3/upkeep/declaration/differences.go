package declaration

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// reportDifferences logs where the store is not as declared, since the operator may expect it to be.
func (a *Applier) reportDifferences(ctx context.Context) {
	if key := a.opts.Key; key != nil {
		if stored := a.storedKey(ctx, key); stored != nil && key.Admin && !stored.Admin {
			a.opts.Log.Warn("s3.admin has no effect, because a key that exists never becomes an admin key; add one with weedd s3 key add NAME --admin", "key", stored.Name)
		}
	}
	for _, key := range a.opts.Keys {
		a.reportKey(ctx, key.command())
	}
	for _, b := range a.opts.Buckets {
		a.reportBucket(ctx, b)
	}
	a.reportShared(ctx)
}

// storedKey returns the key that has the declared access key and secret. It logs if there is none.
func (a *Applier) storedKey(ctx context.Context, declared *metadata.Key) *metadata.Key {
	answer, err := a.opts.Metadata.Ask(ctx, metadata.Query{Secret: &declared.AccessKey})
	if s3error.CodeOf(err) == s3error.InvalidAccessKeyID || err == nil && answer.Key.Secret != declared.Secret {
		a.opts.Log.Warn("a declared secret has no effect: it was declared before, and its key has been removed or changed since; declare a new secret to get the key back, or remove the declaration", "key", declared.Name)
		return nil
	}
	a.reportSwitchedOff(answer.Key)
	return answer.Key
}

// reportSwitchedOff logs if an admin has turned off a key, or its declared access key. No declaration undoes that.
func (a *Applier) reportSwitchedOff(key *metadata.Key) {
	const what = "a declared secret does not work, because an admin has turned it off; this command turns it on again"
	if key != nil && key.Disabled {
		a.opts.Log.Warn(what, "key", key.Name, "command", "weedd s3 key enable "+operands(key.Name))
	}
	if key != nil && key.Inactive {
		a.opts.Log.Warn(what, "key", key.Name, "command", "weedd s3 key access activate "+operands(key.Name, key.AccessKey))
	}
}

// reportOtherAccessKeys logs the other access keys that still work after a key has got a declared secret. Whoever changes a secret
// that has leaked would expect them to end too.
func (a *Applier) reportOtherAccessKeys(ctx context.Context, name, declared string) {
	answer, err := a.opts.Metadata.Ask(context.WithoutCancel(ctx), metadata.Query{Caller: admin, GetKey: &name}) // the secret is applied only once, so no later call would warn
	if err != nil {
		return
	}
	for _, other := range answer.Key.AccessKeys() {
		if other.ID != declared && !other.Inactive {
			a.opts.Log.Warn("a key has got a new declared secret, but another of its access keys still works, with all its rights; if the old secret has leaked, remove that one too",
				"key", name, "admin", answer.Key.Admin, "command", "weedd s3 key access remove "+operands(name, other.ID))
		}
	}
}

// operands returns words as the operands of a command.
func operands(words ...string) string {
	var quoted []string
	if slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") }) {
		quoted = []string{"--"}
	}
	for _, word := range words {
		quoted = append(quoted, volume.ShellQuote(word))
	}
	return strings.Join(quoted, " ")
}

func (a *Applier) reportKey(ctx context.Context, c metadata.Command) {
	declared, stored := c.DeclareKey, a.storedKey(ctx, c.DeclareKey)
	if stored == nil {
		return
	}
	answer, err := a.opts.Metadata.Ask(ctx, metadata.Query{Caller: admin, GetKey: &stored.Name})
	if err != nil {
		return
	}
	same := stored.Admin == declared.Admin && stored.MayCreate == declared.MayCreate && stored.RequestLimit == declared.RequestLimit &&
		slices.Equal(answer.Policies, c.DeclaredAccess.Policies) && slices.Equal(stored.Attached, declared.Attached) && slices.Equal(stored.Groups, declared.Groups)
	for bucket, right := range answer.Rights {
		same = same && (right == c.DeclaredAccess.Rights[bucket] || declared.MayCreate && right == rights.Own) // it owns the buckets that it creates
	}
	for bucket := range c.DeclaredAccess.Rights {
		same = same && answer.Rights[bucket] != rights.None
	}
	if !same {
		a.opts.Log.Warn("a key has other rights or policies than declared, and keeps them; change the declaration, or the key with weedd s3 key set or weedd s3 key policy", "key", stored.Name)
	}
}

func (a *Applier) reportBucket(ctx context.Context, b Bucket) {
	log := a.opts.Log
	answer, err := a.opts.Metadata.Ask(ctx, metadata.Query{Caller: admin, Bucket: metadata.BucketRef{Name: b.Name}, GetBucket: new(policy.GetBucketPolicy)})
	switch stored := answer.Bucket; {
	case s3error.CodeOf(err) == s3error.NoSuchBucket:
		log.Info("a declared bucket has been removed since it was created, and stays removed", "bucket", b.Name)
	case err != nil:
	case b.isContradictedBy(stored.Policy):
		log.Warn("a bucket has another policy than declared, and keeps it; change the declaration, or the policy with aws s3api put-bucket-policy or delete-bucket-policy",
			"bucket", b.Name, "declared", b.Anonymous)
	case b.Versioning && stored.Versioning != metadata.VersioningEnabled, len(b.CORS) > 0 && !s3rules.EqualCORS(stored.CORS, b.corsRules()):
		log.Warn("a bucket lacks its declared versioning or CORS rules, and stays so; change the declaration, or the bucket with weedd s3 bucket set", "bucket", b.Name)
	case b.Every != 0 && stored.Expect != b.expectation():
		command := fmt.Sprintf("weedd s3 bucket set %s --expect-every %s --expect-prefix %s",
			b.Name, cluster.Period(b.expectation().Seconds()), volume.ShellQuote(b.ExpectPrefix))
		log.Warn("a bucket does not expect uploads as declared, and stays so; change the declaration, or the bucket",
			"bucket", b.Name, "command", command)
	case b.isLikeMinIO(false) && !stored.LikeMinIO: // s3.like_minio says nothing of a bucket that exists
		log.Warn("a bucket is declared with like_minio = true, but lacks that mark, and stays so; remove that line, or mark the bucket",
			"bucket", b.Name, "command", "weedd s3 bucket set "+b.Name+" --like-minio")
	}
}
