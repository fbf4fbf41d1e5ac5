package buckets

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// Policy is the bucket policy. It is no XML, so GetPolicy shows it.
var Policy = Setting{put: policy.PutBucketPolicy, delete: policy.DeleteBucketPolicy, putStatus: http.StatusNoContent,
	read: readPolicy, none: metadata.UpdateBucket{Policy: new("")}}

// GetPolicy is GetBucketPolicy. It returns the text that was put.
func (h *Handlers) GetPolicy(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetBucketPolicy)
	if err != nil {
		return err
	}
	if b.Policy == "" {
		return s3error.New(s3error.NoSuchBucketPolicy, "The bucket has no policy.").With("BucketName", b.Name)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(b.Policy)))
	w.WriteHeader(http.StatusOK)
	_, err = io.WriteString(w, b.Policy)
	return err
}

// PutPolicy is PutBucketPolicy. If that deletes the policy, and the caller may only put one, the bucket gets a policy
// without effect.
func (h *Handlers) PutPolicy(w http.ResponseWriter, r *s3request.Request) error {
	var deletes bool
	s := Policy
	s.read = func(r *s3request.Request, b *metadata.Bucket) (metadata.UpdateBucket, error) {
		change, err := readPolicy(r, b)
		deletes = err == nil && *change.Policy == ""
		return change, err
	}
	err := h.Put(s)(w, r)
	if !deletes || s3error.CodeOf(err) != s3error.AccessDenied {
		return err
	}
	s.read = func(_ *s3request.Request, b *metadata.Bucket) (metadata.UpdateBucket, error) {
		return metadata.UpdateBucket{Policy: new(fmt.Sprintf(policyWithoutEffect, b.Name))}, nil
	}
	return h.Put(s)(w, r)
}

// policyWithoutEffect applies to nobody.
const policyWithoutEffect = `{"Version":"2012-10-17","Statement":[{"Sid":"NoEffect","Effect":"Deny",` +
	`"NotPrincipal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::%s/*"}]}`

// readPolicy reads a policy from the body. It refuses one that is no valid JSON, because it can say
// where the fault is, which the metadata does not. It checks all the rest.
func readPolicy(r *s3request.Request, b *metadata.Bucket) (metadata.UpdateBucket, error) {
	document, err := r.Document(policy.MaxSize, signature.BodyOptions{})
	switch {
	case s3error.CodeOf(err) == s3error.MaxMessageLengthExceeded:
		return metadata.UpdateBucket{}, s3error.New(s3error.MalformedPolicy, "A policy may have at most %d bytes.", policy.MaxSize)
	case err != nil:
		return metadata.UpdateBucket{}, err
	case hasOtherEncoding(document):
		return metadata.UpdateBucket{}, s3error.New(s3error.MalformedPolicy, "The policy has a byte order mark, or is in UTF-16. Save it as UTF-8 without a byte order mark.")
	case hasEmptyList(document) && b.LikeMinIO:
		return metadata.UpdateBucket{Policy: new("")}, nil
	case b.LikeMinIO && isEditOfMCInVain(r, document):
		return metadata.UpdateBucket{}, s3error.New(s3error.InvalidRequest, adviceOnVisitors, b.Name)
	case hasEmptyList(document):
		return metadata.UpdateBucket{}, s3error.New(s3error.MalformedPolicy,
			"A policy needs a Statement. To have none, delete the bucket's policy with DeleteBucketPolicy.")
	}
	return metadata.UpdateBucket{Policy: new(string(document))}, policy.CheckSyntax(string(document))
}

const adviceOnVisitors = "Nothing was changed, and the bucket is still open to visitors: its policy allows them " +
	"access under a condition, which mc anonymous set does not remove. To close the bucket, put " +
	`{"Version":"2012-10-17","Statement":[]} into a file, and run: mc anonymous set-json FILE ALIAS/%s. ` +
	"That command also takes any other policy."

// isEditOfMCInVain reports whether "mc anonymous set" sends back an allowance for visitors, as an import has written it.
// mc would report success, while the bucket stays open. Only such an edit gives each statement an empty Sid.
func isEditOfMCInVain(r *s3request.Request, document []byte) bool {
	var p struct {
		Statement []struct {
			Sid       *string
			Effect    string
			Condition struct{ Null map[string][]string }
		}
	}
	if !strings.Contains(r.HTTP.UserAgent(), "minio-go/") || json.Unmarshal(document, &p) != nil {
		return false
	}
	for _, s := range p.Statement {
		isForVisitors := slices.Equal(s.Condition.Null["aws:userid"], []string{"true"})
		if s.Effect == "Allow" && isForVisitors && s.Sid != nil && *s.Sid == "" {
			return true
		}
	}
	return false
}

// hasEmptyList reports whether a document is a policy with an empty list of statements. With such a one, applications
// make a bucket of MinIO private.
func hasEmptyList(document []byte) bool {
	var p struct {
		Version, ID string
		Statement   []json.RawMessage
	}
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.DisallowUnknownFields()
	isEmpty := decoder.Decode(&p) == nil && p.Statement != nil && len(p.Statement) == 0
	return isEmpty && json.Valid(document) && policy.CheckRepetitions(string(document)) == nil
}

// withAdviceOnAccount adds to the refusal of a policy what to write in place of an account's root, if it names one.
// At Amazon that principal leaves the decision to the users' own policies.
func withAdviceOnAccount(r *s3request.Request, refusal error) error {
	if !r.Repeatable() {
		return refusal
	}
	document, _ := r.Document(policy.MaxSize, signature.BodyOptions{})
	parsed, err := policy.Parse(r.Bucket, string(document))
	if err != nil || parsed.Account() == "" {
		return refusal
	}
	return s3error.New(s3error.MalformedPolicy, "%s weedd has no accounts, so in place of %s name each key, as in arn:aws:iam:::user/KEY. "+
		"What a key's own policies allow needs no statement in the bucket's policy.", r.Explain(refusal).Message, parsed.Account())
}

// hasOtherEncoding reports whether a document has a byte order mark or is in UTF-16, as Windows writes
// files. Such a policy is not converted, since it must be read back as it was put.
func hasOtherEncoding(document []byte) bool {
	return bytes.HasPrefix(document, []byte("\ufeff")) || bytes.IndexByte(document[:min(len(document), 4)], 0) >= 0
}

// GetPolicyStatus is GetBucketPolicyStatus. A public ACL counts too, unless it is ignored.
func (h *Handlers) GetPolicyStatus(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetBucketPolicyStatus)
	if err != nil {
		return err
	}
	publicACL := b.ACL != rights.Private && (b.PublicAccess == nil || !b.PublicAccess.IgnorePublicACLs)
	return s3request.NewDocument("PolicyStatus").Bool("IsPublic", b.PublicPolicy || publicACL).Send(w, http.StatusOK)
}
