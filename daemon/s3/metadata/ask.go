package metadata

import (
	"cmp"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// firstBlobs bounds the blobs in the answer to GetObject. The first part is included however many it has.
const firstBlobs = 256

// Ask answers a query. A refusal is an *s3error.Error. Any other error means that the rows could
// not be read.
func Ask(table Reader, q Query) (Answer, error) {
	r := &reader{table: table}
	a, err := answer(r, &q)
	if r.err != nil {
		err = r.err
	}
	if err != nil {
		return Answer{}, err
	}
	return a, nil
}

// answer identifies the caller, checks its rights, and answers the query. The caller of answer must check r.err.
func answer(r *reader, q *Query) (Answer, error) {
	if _, err := oneOperation(q); err != nil {
		return Answer{}, err
	}
	who, err := identify(r, q.Caller)
	if err := cmp.Or(err, checkUnpaused(r, q.ForTarget)); err != nil {
		return Answer{}, err
	}
	if q.Caller.Manages {
		if !q.isForAdminKeys() {
			return Answer{}, needsToken()
		}
		who = rights.Principal{Admin: true} // for this one question, whose answer has nothing of any object
	}
	if !q.inBucket() {
		return answerInStore(r, who, q)
	}
	a, err := openBucket(r, who, q.Bucket)
	if err != nil {
		return Answer{}, err
	}
	if err := a.authorizeQuery(q); err != nil {
		return Answer{}, err
	}
	answer, err := answerInBucket(r, &a, q)
	if err == nil && q.WithMetadata {
		err = addMeta(r, &a, &answer)
	}
	if err != nil {
		return Answer{}, err
	}
	if q.GetBucket != nil && q.WithMetadata && q.Caller.Admin {
		answer.ImportRecord, _ = get[string](r, idKey(importRecordTable, a.bucket.ID))
	}
	a.redact(q, &answer)
	answer.Bucket = describeBucket(r, a.bucket, q)
	isEmptyObject := answer.Object != nil && answer.Object.Size == 0 // it has no blobs to tell whether it counts as sealed
	if q.Precheck != nil || q.GetUpload != nil || isEmptyObject {
		answer.Bucket.ActiveKey = r.state().ActiveKey
	}
	return answer, nil
}

// answerInStore answers a query that is about no single bucket. All but the first three are for admins only.
func answerInStore(r *reader, who rights.Principal, q *Query) (Answer, error) {
	switch {
	case q.Secret != nil:
		return getSecret(r, *q.Secret)
	case q.GetBlobs != nil:
		return getBlobs(r, q.GetBlobs.Contents)
	case q.ListBuckets != nil:
		return listBuckets(r, who, q)
	case !who.Admin:
		return Answer{}, adminsOnly()
	case q.Explain != nil:
		return explain(r, &bucket{name: q.Bucket.Name}, q.Explain)
	case q.Room != nil:
		return Answer{}, checkRoom(r, q.Bucket.Name, q.Room)
	case q.GetContent != nil:
		content, err := referencedContent(r, *q.GetContent)
		return Answer{Content: content}, err
	case q.GetKey != nil:
		return getKey(r, *q.GetKey)
	case q.NamedPolicies != nil:
		return selectPolicies(r, *q.NamedPolicies)
	case q.Groups != nil:
		return selectGroups(r, *q.Groups)
	case q.DeniedIn != nil:
		return deniedIn(r, *q.DeniedIn), nil
	case q.LastUse != nil:
		return lastUses(r, *q.LastUse), nil
	case q.Targets != nil:
		return listTargets(r), nil
	case q.TargetSecret != nil:
		return getTargetSecret(r, *q.TargetSecret)
	case q.Changes != nil:
		return listChanges(r, q.Changes)
	case q.Marks != nil:
		return Answer{Marks: listMarks(r)}, nil
	case q.ListKeys != nil:
		return listKeys(r, q.KeyPage), nil
	case q.Lifecycles != nil:
		return listLifecycles(r, *q.Lifecycles), nil
	case q.Garbage != nil:
		return listGarbage(r, q.Garbage), nil
	case q.Unreferenced != nil:
		return findUnreferenced(r, q.Unreferenced)
	case q.Trashes != nil:
		return listTrashes(r, *q.Trashes), nil
	case q.ListTrash != nil:
		return listTrash(r, q.Bucket.Name, q.ListTrash), nil
	case q.Histories != nil:
		return listHistories(r, q.Bucket.Name, q.Histories), nil
	case q.BlobRows != nil:
		return listBlobRows(r, q.BlobRows), nil
	}
	return summarize(r), nil
}

// inBucket reports whether q is about a bucket.
func (q *Query) inBucket() bool {
	return q.GetBucket != nil || q.Precheck != nil || q.Explain != nil && !q.Explain.Action.NeedsNoBucket() || q.Scan != nil || q.CORS != nil || q.GetObject != nil || q.FindVersions != nil ||
		q.ListObjects != nil || q.ListVersions != nil || q.ListUploads != nil || q.GetUpload != nil || q.ListParts != nil || q.CheckMarking != nil
}

// answerInBucket answers an authorized query about a bucket. GetBucket, CORS and Precheck get an empty
// answer here, because they need only Answer.Bucket, which the caller adds.
func answerInBucket(r *reader, a *access, q *Query) (Answer, error) {
	switch {
	case q.GetObject != nil:
		return getObject(r, a, q.GetObject)
	case q.ListObjects != nil:
		return listObjects(r, a.bucket, *q.ListObjects), nil
	case q.ListVersions != nil:
		return listVersions(r, a.bucket, q.ListVersions)
	case q.FindVersions != nil:
		return findVersions(r, a.bucket, *q.FindVersions)
	case q.Scan != nil:
		return scan(r, a.bucket, q.Scan)
	case q.ListUploads != nil:
		return listUploads(r, a.bucket.ID, q.ListUploads), nil
	case q.Explain != nil:
		return explain(r, a.bucket, q.Explain)
	case q.GetUpload != nil:
		return listParts(r, a.bucket, &ListParts{Upload: *q.GetUpload})
	case q.ListParts != nil:
		return listParts(r, a.bucket, q.ListParts)
	case q.CheckMarking != nil:
		return Answer{}, cmp.Or(checkNoSlashedKey(r, a.bucket), checkNoSlashedDenial(r, a.bucket))
	}
	return Answer{}, nil
}

func getSecret(r *reader, accessKey string) (Answer, error) {
	key, found := r.signer(accessKey)
	if !found {
		return Answer{}, unknownAccessKey()
	}
	return Answer{Key: &key}, nil
}

// getObject returns a version of an object, if the caller may read it. With q.Blobs it adds the blobs
// of as many parts as firstBlobs allows; the gateway asks for the others with GetBlobs.
func getObject(r *reader, a *access, q *GetObject) (Answer, error) {
	o, err := r.version(a.bucket, q.Key, q.Version)
	if o.present() == nil {
		if idOfMinIO.MatchString(string(q.Version)) { // it is not malformed, but no version has it here
			err = nil
		}
		if a.requireListed(q.Key) != nil && a.mayReadAny(q.Key, q.Version) { // this caller learns of no delete marker
			return Answer{}, cmp.Or(err, noSuchVersion(q.Key, q.Version))
		}
		return Answer{}, cmp.Or(err, missingVersion(a, q.Key, q.Version, o))
	}
	if err := a.requireRead(q, &o.Meta); err != nil {
		return Answer{}, err
	}
	var answer Answer
	answer.Object, answer.Skipped = describeObject(r, a.bucket, q.Key, o, q.Only)
	answer.Object.Expires = expiryOf(r, a.bucket, q.Key, o)
	if !q.Blobs {
		return answer, nil
	}
	if !o.isMultipart() && (o.Size == 0 || o.Blobs != nil) { // the object's own row has all its blobs
		answer.Blobs = [][]Blob{o.Blobs}
		return answer, nil
	}
	count := 0
	for i, part := range answer.Object.Parts {
		blobs := r.blobs(part.Content)
		count += max(len(blobs), 1)      // an empty part has cost a read too
		if i > 0 && count > firstBlobs { // the first part is included however many it has
			break
		}
		answer.Blobs = append(answer.Blobs, blobs)
	}
	return answer, nil
}

func getBlobs(r *reader, contents []ContentID) (a Answer, err error) {
	if len(contents) > MaxPage {
		return a, s3error.New(s3error.InvalidArgument, "The query names %d contents; the limit is %d.", len(contents), MaxPage)
	}
	for _, id := range contents {
		_, blobs, found := r.content(id)
		if !found {
			return a, s3error.New(s3error.InternalError, "The object was replaced or deleted long ago, and its bytes are gone.")
		}
		a.Blobs = append(a.Blobs, blobs)
	}
	return a, nil
}
