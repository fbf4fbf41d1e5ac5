package s3import

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// checkRights fails unless the credentials may read the tags and the lock of v. Without those rights, the source's
// answers would leave them out without an error. It also sets lacksTags.
func (r *run) checkRights(ctx context.Context, v *version) error {
	type need struct{ query, rights string }
	needs := []need{{"tagging", "s3:GetObjectTagging and s3:GetObjectVersionTagging"}}
	if r.Locked {
		needs = append(needs, need{"retention", "s3:GetObjectRetention"}, need{"legal-hold", "s3:GetObjectLegalHold"})
	}
	for _, need := range needs {
		err := r.Source.Get(ctx, v.Key, versionQuery(&v.Object, need.query, ""), nil)
		switch refusal := refusalOf(err); {
		case refusal.Status == http.StatusForbidden:
			const lost = "or tags and locks would be lost"
			return fmt.Errorf("the credentials need %s at the source, %s (%v)", need.rights, lost, err)
		case refusal.Status == http.StatusNotImplemented, refusal.Code == "NotImplemented":
			r.lacksTags = r.lacksTags || need.query == "tagging"
		case err != nil && refusal.Code == "": // the source has not answered
			return err
		}
	}
	r.lacksTags = r.lacksTags || r.sendsObjectForTags(ctx, v)
	return nil
}

// sendsObjectForTags reports whether the source ignores the query for tags, as "rclone serve s3" does.
func (r *run) sendsObjectForTags(ctx context.Context, v *version) bool {
	query := versionQuery(&v.Object, "tagging", "")
	resp, err := r.Source.Send(ctx, s3client.Request{Method: http.MethodGet, Key: v.Key, Query: query})
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.ContentLength == v.Size && strings.Trim(resp.Header.Get("ETag"), `"`) == v.ETag && v.ETag != ""
}

// describe fills v.Meta with the version's headers, tags and lock, and reports whether it has done so. It takes them
// from the listing if that has them. Otherwise the source must be asked. A thorough pass does so for each version. Any
// other pass does so only for the first sampleSize, to learn how long that takes.
func (r *run) describe(ctx context.Context, v *version) (isDescribed bool, _ error) {
	if v.header != nil {
		tags, err := s3request.ParseTagHeader(v.tags)
		if err != nil {
			return false, unstorableError{err}
		}
		return true, r.setMeta(v, v.header, tags)
	}
	if r.timing.undescribed.Add(1) > sampleSize && !r.Thorough {
		return false, nil
	}
	began := time.Now()
	resp, err := r.Source.head(ctx, http.MethodHead, &v.Object)
	if err != nil {
		return false, err
	}
	tags, err := r.readTags(ctx, v) // not each source counts them in a header
	if err != nil {
		return false, err
	}
	r.timing.asked.Add(1)
	r.timing.asking.Add(int64(time.Since(began)))
	return true, r.setMeta(v, resp.Header, tags)
}

func (r *run) readTags(ctx context.Context, v *version) (tags []metadata.Pair, err error) {
	if r.lacksTags {
		return nil, nil
	}
	var document struct {
		Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	err = r.Source.Get(ctx, v.Key, versionQuery(&v.Object, "tagging", ""), &document)
	if s3client.HasCode(err, "NoSuchTagSet") {
		return nil, nil
	}
	for _, tag := range document.Tags {
		tags = append(tags, metadata.Pair{Name: tag.Key, Value: tag.Value})
	}
	return tags, err
}

// setMeta fills in v from the headers of an answer and from tags. An unstorableError says that weedd cannot keep them.
func (r *run) setMeta(v *version, header http.Header, tags []metadata.Pair) error {
	v.needsCustomerKey = header.Get(customerkey.OfObject.Algorithm) != ""
	v.isEncrypted = header.Get(s3request.EncryptionHeader) != ""
	// An ETag that only looks like an MD5 misleads clients, unless its "-" and number of parts show that it is none.
	v.isOpaque = hasOpaqueETag(header) && !strings.Contains(v.ETag, "-")
	v.Meta = objects.MetaOfAnswer(header)
	v.otherHeaders = r.Source.otherHeaders(header)
	v.Meta.Tags = slices.SortedFunc(slices.Values(tags), compareNames)
	lock, lockErr := lockOf(header)
	if r.Locked { // in a bucket without object lock, these headers have no effect
		v.Meta.Lock = lock
	}
	if err := cmp.Or(lockErr, metadata.CheckMeta(v.Meta)); err != nil {
		return unstorableError{err}
	}
	return nil
}

func compareNames(a, b metadata.Pair) int { return cmp.Compare(a.Name, b.Name) }

func lockOf(header http.Header) (metadata.Lock, error) {
	upper := http.Header{} // MinIO keeps the case that the client chose
	for _, name := range s3request.LockHeaders() {
		upper.Set(name, strings.ToUpper(header.Get(name)))
	}
	return s3request.ParseLock(upper)
}

func hasValueBeyondASCII(p metadata.Pair) bool {
	return strings.ContainsFunc(p.Value, func(c rune) bool { return c > unicode.MaxASCII })
}

// noteDetails notes the lock of a version that has come, and how weedd's copy differs from the source's.
func (r *run) noteDetails(v *version) {
	r.noteLock(v.Meta.Lock)
	if i := slices.IndexFunc(v.Meta.User, hasValueBeyondASCII); i >= 0 {
		r.note(EncodedMetadata, &v.Object, v.Meta.User[i].Name)
	}
	if v.isOpaque {
		r.note(OpaqueETag, &v.Object, "")
	}
	if v.isEncrypted && r.StoresPlain {
		r.note(Decrypted, &v.Object, "")
	}
	if v.class != "" && v.class != "STANDARD" {
		r.note(OtherClass, &v.Object, v.class)
	}
}

func isHeld(l metadata.Lock) bool { return l.LegalHold != nil && *l.LegalHold }

// haveSameDetails reports whether two versions agree in all that can change in place.
func haveSameDetails(a, b metadata.Meta) bool {
	return slices.Equal(a.Tags, b.Tags) && a.Lock.Equal(b.Lock)
}
