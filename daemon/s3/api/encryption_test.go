package api

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
)

const (
	sse      = "X-Amz-Server-Side-Encryption: "
	sseS3    = sse + "AES256"
	byAES256 = "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
)

func (l *lab) encrypt() { l.command(metadata.Command{UseKey: &metadata.UseKey{ID: seal.KeyID{1}}}) }

func (c client) putEncryption(rule string) reply {
	return c.send("PUT /bucket?encryption", "<ServerSideEncryptionConfiguration><Rule>"+rule+"</Rule></ServerSideEncryptionConfiguration>")
}

func TestABucketsEncryptionIsReadAsItWasPut(t *testing.T) {
	t.Parallel()
	const missing = s3error.ServerSideEncryptionConfigurationNotFoundError
	l := newLab(t)
	l.encrypt()
	l.ann.send("GET /bucket?encryption", "").fails(missing)
	for _, rule := range []string{
		byAES256 + "<BucketKeyEnabled>true</BucketKeyEnabled>",
		"<BucketKeyEnabled>false</BucketKeyEnabled><BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>",
	} {
		l.ann.putEncryption(rule).is(200)
		l.ann.send("GET /bucket?encryption", "").is(200, "<Rule>"+rule+"</Rule>")
	}
	for rule, code := range map[string]s3error.Code{
		"":                         s3error.MalformedXML,
		byAES256 + "</Rule><Rule>": s3error.MalformedXML,
		strings.Replace(byAES256, "AES256", "AES192", 1):                                        s3error.MalformedXML,
		strings.Replace(byAES256, "AES256", "aws:kms", 1):                                       s3error.NotImplemented,
		"<BlockedEncryptionTypes><EncryptionType>ALL</EncryptionType></BlockedEncryptionTypes>": s3error.MalformedXML,
	} {
		l.ann.putEncryption(rule).fails(code)
	}
	l.bob.putEncryption(byAES256).fails(s3error.AccessDenied)
	l.bob.send("GET /bucket?encryption", "").fails(s3error.AccessDenied)
	l.bob.send("DELETE /bucket?encryption", "").fails(s3error.AccessDenied)
	l.ann.send("PUT /bucket?policy", `{"Statement": {"Effect": "Allow", "Principal": {"AWS": "bob"},
		"Action": ["s3:GetEncryptionConfiguration", "s3:PutEncryptionConfiguration"], "Resource": "arn:aws:s3:::bucket"}}`).is(204)
	l.bob.send("GET /bucket?encryption", "").is(200, "SSE-C")
	l.bob.send("DELETE /bucket?encryption", "").is(204)
	l.ann.send("GET /bucket?encryption", "").fails(missing)
	l.ann.send("PUT /bucket/k", "bytes").is(200).has(sseS3)
}

func TestWithoutAKeyEncryptionIsRefusedWithTheSettingToAdd(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(o *Options) { o.Metadata = olderMaster{o.Metadata} })
	l.ann.send("PUT /bucket/k", "bytes").is(200).has(sse)
	for _, refusal := range []reply{
		l.ann.putEncryption(byAES256),
		l.ann.send("PUT /bucket/new", "bytes", sseS3),
		l.ann.send("PUT /bucket/new?x-amz-server-side-encryption=AES256", "bytes"),
		l.ann.send("PUT /bucket/new", "", sseS3, "X-Amz-Copy-Source: bucket/k"),
		l.ann.send("POST /bucket/new?uploads", "", sseS3),
	} {
		refusal.fails(s3error.NotImplemented, "s3.encryption_key", "weedd s3 encryption use")
	}
	l.ann.send("DELETE /bucket?encryption", "").is(204)
	l.ann.send("HEAD /bucket/new", "").is(404)
}

func TestOtherKindsOfEncryptionStayRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.encrypt()
	l.ann.send("PUT /bucket/k", "bytes").is(200)
	l.ann.send("PUT /bucket/new", "bytes", sse+"aws:kms").fails(s3error.NotImplemented, "aws:kms")
	l.ann.send("PUT /bucket/new", "bytes", sse+"AES192").fails(s3error.InvalidArgument)
	l.ann.send("PUT /bucket/new", "bytes", sseS3, sse+"aws:kms").fails(s3error.InvalidArgument)
	l.ann.send("GET /bucket/k", "", sseS3).fails(s3error.InvalidArgument)
	l.ann.send("HEAD /bucket/new", "").is(404)
}

// The conditions under which a policy denies a write, named for what it then demands.
const (
	withHeader = `{"Null": {"s3:x-amz-server-side-encryption": "true"}}`
	withAES256 = `{"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}}`
)

func (l *lab) demand(condition string) {
	l.ann.send("PUT /bucket?policy", fmt.Sprintf(`{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
		"Resource": "arn:aws:s3:::bucket/*", "Condition": %s}}`, condition)).is(204)
}

func TestAPolicyCanDemandEncryption(t *testing.T) {
	t.Parallel()
	for _, condition := range []string{withHeader, withAES256} {
		l := &modelLab{lab: newLab(t)}
		l.encrypt()
		l.demand(condition)
		l.ann.send("PUT /bucket/k", "bytes").fails(s3error.AccessDenied)
		l.ann.send("PUT /bucket/k", "bytes", sseS3).is(200)
		l.ann.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: bucket/k").fails(s3error.AccessDenied)
		l.ann.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: bucket/k", sseS3).is(200)
		l.ann.send("POST /bucket/parts?uploads", "").fails(s3error.AccessDenied)
		l.complete("parts", l.begin("parts", sseS3)) // clients do not repeat the header
		l.ann.send("GET /bucket/parts", "").is(200, "bytes").has(sseS3)
		if condition == withAES256 {
			l.ann.send("PUT /bucket/k", "bytes", sse+"aws:kms").fails(s3error.AccessDenied)
		}
	}
}

func TestAMissingKeyIsNamedToEveryClient(t *testing.T) {
	t.Parallel()
	l, missing := newLab(t), &seal.MissingKeyError{ID: seal.KeyID{1}}
	l.encrypt()
	l.ann.send("PUT /bucket/k", "bytes", "X-Amz-Acl: public-read").is(200)
	l.blobs.FailReads(0, missing)
	l.ann.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: bucket/k").fails(s3error.ServiceUnavailable, "0100000000000000")
	l.anonymous.send("GET /bucket/k", "").fails(s3error.ServiceUnavailable, "0100000000000000").has(sse)
	l.blobs.FailWrites(0, missing)
	l.ann.send("PUT /bucket/k", "other").fails(s3error.ServiceUnavailable, "0100000000000000")
	l.blobs.FailReads(0, nil)
	l.ann.send("GET /bucket/k", "").is(200, "bytes")
}

func TestARewindEncryptsItsCopies(t *testing.T) {
	t.Parallel()
	inRewindLab(t, func(t *testing.T, l *rewindLab) {
		uploads := &modelLab{lab: l.lab}
		l.put("whole", "bytes")
		uploads.complete("parts", uploads.begin("parts"))
		then := mark()
		l.remove("whole")
		l.remove("parts")
		l.encrypt()
		l.demand(withHeader)
		l.ann.rewind("POST", then).is(t, "whole undelete", "parts undelete")
		l.ann.send("GET /bucket/whole", "").is(200, "bytes").has(sseS3)
		l.ann.send("GET /bucket/parts", "").is(200, "bytes").has(sseS3)
	})
}
