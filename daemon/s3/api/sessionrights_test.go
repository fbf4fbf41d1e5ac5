package api

import (
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
)

func hexSHA256(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// hasher is the SHA-256 that minio-go's signer wants.
type hasher struct{ hash.Hash }

func (hasher) Close() {}

func newHasher() hasher { return hasher{sha256.New()} }

// sample is what an operation needs beside its line in operations.txt.
type sample struct {
	action string // that it needs at Amazon, if that is not its name
	body   string
	header string
	line   string // in place of that in operations.txt
}

const (
	tagging   = "<Tagging><TagSet>" + oneTag + "</TagSet></Tagging>"
	md5OfPart = "f4c9385f1902f7334b00b9b4ecd164de"
)

var samples = map[string]sample{
	"ListBuckets": {action: "ListAllMyBuckets"}, "CreateBucket": {line: "PUT /bucket2"}, "HeadBucket": {action: "ListBucket"},
	"ListObjects": {action: "ListBucket"}, "ListObjectsV2": {action: "ListBucket", line: "GET /bucket?list-type=2"},
	"ListObjectVersions": {action: "ListBucketVersions"}, "ListMultipartUploads": {action: "ListBucketMultipartUploads"},
	"HeadObject": {action: "GetObject"}, "CopyObject": {action: "PutObject"}, "PostObject": {action: "PutObject"},
	"GetObjectAttributes": {header: "X-Amz-Object-Attributes: ETag"},
	"DeleteObjects":       {action: "DeleteObject", body: "<Delete><Object><Key>key</Key></Object></Delete>"},

	"PutBucketAcl": {header: "X-Amz-Acl: private"}, "PutObjectAcl": {header: "X-Amz-Acl: private"},
	"PutBucketTagging": {body: tagging}, "DeleteBucketTagging": {action: "PutBucketTagging"}, "PutObjectTagging": {body: tagging},
	"PutBucketCors":    {body: "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"},
	"DeleteBucketCors": {action: "PutBucketCors"},

	"PutBucketVersioning":        {body: "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"},
	"GetObjectLockConfiguration": {action: "GetBucketObjectLockConfiguration"},
	"PutObjectLockConfiguration": {action: "PutBucketObjectLockConfiguration", body: "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"},
	"PutObjectRetention":         {body: "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>" + time.Now().AddDate(1, 0, 0).UTC().Format(time.RFC3339) + "</RetainUntilDate></Retention>"},
	"PutObjectLegalHold":         {body: "<LegalHold><Status>ON</Status></LegalHold>"},

	"PutBucketPolicy":      {body: policyOf("Allow GetObject /*")},
	"GetPublicAccessBlock": {action: "GetBucketPublicAccessBlock"}, "DeletePublicAccessBlock": {action: "PutBucketPublicAccessBlock"},
	"PutPublicAccessBlock":            {action: "PutBucketPublicAccessBlock", body: "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"},
	"PutBucketOwnershipControls":      {body: "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>"},
	"DeleteBucketOwnershipControls":   {action: "PutBucketOwnershipControls"},
	"GetBucketLifecycleConfiguration": {action: "GetLifecycleConfiguration"}, "DeleteBucketLifecycle": {action: "PutLifecycleConfiguration"},
	"PutBucketLifecycleConfiguration": {action: "PutLifecycleConfiguration", body: "<LifecycleConfiguration>" + ruleOf("<Filter></Filter>", afterADay) + "</LifecycleConfiguration>"},
	"PutBucketWebsite":                {body: "<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>"},
	"PutBucketEncryption": {action: "PutEncryptionConfiguration", body: "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>" +
		"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"},

	"GetBucketNotificationConfiguration": {action: "GetBucketNotification"}, "ListWebhooks": {action: "PutBucketNotification"},
	"PutBucketNotificationConfiguration": {action: "PutBucketNotification", body: "<NotificationConfiguration/>"},

	"PreviewRewind": {line: "GET /bucket?weedd-rewind&at=2000-01-01T00:00:00Z"},
	"Rewind":        {line: "POST /bucket?weedd-rewind&at=2000-01-01T00:00:00Z&remove-newer=true"},

	"CreateMultipartUpload": {action: "PutObject"}, "UploadPart": {action: "PutObject"}, "UploadPartCopy": {action: "PutObject"},
	"CompleteMultipartUpload": {action: "PutObject", body: "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + md5OfPart + "</ETag></Part></CompleteMultipartUpload>"},
	"DownloadArchive":         {action: "GetObject"},
	"DryRunLifecycle":         {action: "PutLifecycleConfiguration", line: "POST /bucket?weedd-dry-run&at=2030-01-01"},
	"ListParts":               {action: "ListMultipartUploadParts"},
}

// trial is a valid request for one operation.
type trial struct {
	name string
	sample
	headers []string
}

// allTrials returns one for each operation that weedd has.
func allTrials(t *testing.T) (trials []trial) {
	for _, row := range requestLine.FindAllStringSubmatch(readText(t, "testdata/operations.txt"), -1) {
		if row[4] == "501" || row[1] == "Replicate" { // no right gives that; package metadata tests it with a session
			continue
		}
		try := trial{name: row[1], sample: samples[row[1]]}
		try.line = cmp.Or(try.line, row[2])
		if _, known := policy.ParseAction(try.name); known {
			try.action = cmp.Or(try.action, try.name)
		}
		sum := md5.Sum([]byte(try.body))
		try.headers = []string{cmp.Or(try.header, "Content-Md5: "+base64.StdEncoding.EncodeToString(sum[:]))}
		if row[3] != "" {
			try.headers = []string{row[3] + ": bucket/other"}
		}
		trials = append(trials, try)
	}
	return trials
}

// scene is a bucket with two objects and an upload, and what the key "bob" may do in it.
type scene struct {
	right  rights.Right
	acl    rights.ACL
	policy []string

	*lab
	upload string
}

func (s *scene) build(t *testing.T) {
	s.lab = newLab(t)
	bucket := metadata.BucketRef{Name: "bucket"}
	s.command(metadata.Command{Bucket: bucket, UpdateBucket: &metadata.UpdateBucket{ACL: &s.acl, Versioning: new(metadata.VersioningEnabled), Lock: &metadata.BucketLock{}}})
	s.command(metadata.Command{Bucket: bucket, Grant: &metadata.Grant{Key: "bob", Right: s.right}})
	for _, key := range []string{"key", "other"} {
		s.command(metadata.Command{Bucket: bucket, PutObject: &metadata.PutObject{Key: key, Meta: metadata.Meta{ACL: s.acl}}})
	}
	var begun struct{ UploadId string }
	s.ann.send("POST /bucket/key?uploads", "").decode(&begun)
	s.upload = begun.UploadId
	s.ann.send("PUT /bucket/key?partNumber=1&uploadId="+s.upload, "part").is(200)
	if len(s.policy) > 0 {
		s.command(metadata.Command{Bucket: bucket, UpdateBucket: &metadata.UpdateBucket{Policy: new(policyOf(slices.Clone(s.policy)...))}})
	}
}

// send returns the status of a trial. It is 403 also if only the body says so.
func (s *scene) send(c client, try trial) int {
	c.lab = s.lab
	if try.name == "PostObject" {
		return c.postForm(c.signer.Token).Code
	}
	r := c.send(strings.NewReplacer("uploadId", "uploadId="+s.upload, "partNumber", "partNumber=1").Replace(try.line), try.body, try.headers...)
	if strings.Contains(r.Body.String(), "<Code>AccessDenied<") {
		return http.StatusForbidden
	}
	return r.Code
}

// mayAllow is the model of a session's policy: whether statements such as "Allow Get* bucket/*" could let a trial pass.
func mayAllow(statements []string, try trial) (allowed bool) {
	like := func(pattern, text string) bool {
		return regexp.MustCompile("(?i)^" + strings.ReplaceAll(pattern, "*", ".*") + "$").MatchString(text)
	}
	resource, _, _ := strings.Cut(strings.Fields(try.line)[1][1:], "?")
	if try.name == "PostObject" || try.name == "DeleteObjects" {
		resource += "/key"
	}
	for _, s := range statements {
		switch words := strings.Fields(s); {
		case try.action == "": // Amazon has no such operation, or weedd gives it another action
			allowed = allowed || words[0] == "Allow" && words[2] != "elsewhere/*"
		case !like(words[1], try.action) || !like(words[2], resource):
		case words[0] == "Deny":
			return false
		default:
			allowed = true
		}
	}
	return allowed
}

// Rule N18.
func TestASessionDoesNoMoreThanItsKeyAndItsPolicyAllow(t *testing.T) {
	t.Parallel()
	trials, narrowed := allTrials(t), 0
	seeds := uint64(24)
	if testing.Short() {
		seeds = 4 // one for each right
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(words string) string { all := strings.Fields(words); return all[random.IntN(len(all))] }
		s := scene{right: rights.Right(seed % 4), acl: rights.ACL(strings.Trim(pick("- - public-read public-read-write"), "-"))}
		for range random.IntN(3) {
			s.policy = append(s.policy, pick("Allow Deny")+" "+pick("* Get* Put* Delete* List*")+" *")
		}
		statements := []string{"Allow " + pick("* * Get* Put* Delete*") + " " + pick("* * bucket bucket/*")}
		for range random.IntN(4) {
			action := pick("* Get* Put* List* *Tagging *Policy " + cmp.Or(trials[random.IntN(len(trials))].action, "*"))
			statements = append(statements, pick("Allow Allow Deny")+" "+action+" "+pick("* bucket bucket/* bucket/k* bucket/other elsewhere/*"))
		}
		var session client
		rebuild := func() {
			s.build(t)
			session = s.bob.assume(sessionPolicy(statements...))
		}
		rebuild()
		for _, try := range trials {
			// A refusal changes nothing, so each request finds the scene as it was built.
			if !mayAllow(statements, try) {
				if status := s.send(session, try); status != http.StatusForbidden {
					t.Fatalf("seed %d: %s gets %d with the policy %q", seed, try.name, status, statements)
				}
				narrowed++
			}
			if s.send(s.bob, try) != http.StatusForbidden {
				if !strings.HasPrefix(try.line, "GET") {
					rebuild()
				}
			} else if status := s.send(session, try); status != http.StatusForbidden {
				t.Fatalf("seed %d: %s is refused to the key in %v, %q, %q, but gets %d with the policy %q", seed, try.name, s.right, s.acl, s.policy, status, statements)
			}
		}
	}
	if narrowed == 0 {
		t.Error("no drawn policy has narrowed anything")
	}
}

// This also shows that the trials are valid, so that their refusals mean something.
func TestASessionThatAllowsAllDoesWhatItsKeyDoes(t *testing.T) {
	t.Parallel()
	for _, try := range allTrials(t) {
		s := scene{right: rights.Own}
		s.build(t)
		if status := s.send(s.bob.assume(sessionPolicy("Allow * elsewhere/*")), try); status != http.StatusForbidden {
			t.Errorf("%s gets %d with a policy for another bucket", try.name, status)
		}
		want := s.send(s.bob, try)
		s.build(t)
		if got := s.send(s.bob.assume(sessionPolicy("Allow * *")), try); got != want || want == http.StatusForbidden {
			t.Errorf("%s gets %d with a key, and %d with a session", try.name, want, got)
		}
	}
}
