// Package buckets answers the operations of S3 on buckets: their creation and deletion, their listings,
// and their settings, such as tags, ACL, policy and CORS rules.
package buckets

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"regexp"

	"weedd/cluster"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// Handlers has an s3request.Handler for each operation. Safe for concurrent use.
type Handlers struct {
	metadata metadata.Store
}

// New returns the handlers of a store.
func New(store metadata.Store) *Handlers { return &Handlers{store} }

// get returns the bucket of r, if the caller may do act.
func (h *Handlers) get(r *s3request.Request, act policy.Action) (*metadata.Bucket, error) {
	answer, err := h.metadata.Ask(r.Context(), metadata.Query{Caller: r.Caller, Bucket: r.BucketRef(), GetBucket: &act})
	return answer.Bucket, err
}

// defaultRegion is that of a bucket whose creator has named none.
const defaultRegion = "us-east-1"

func regionOf(b *metadata.Bucket) string { return cmp.Or(b.Region, defaultRegion) }

// NamespaceHeader says among which buckets the name of a new one must be unique.
const NamespaceHeader = "X-Amz-Bucket-Namespace"

// Create answers CreateBucket. Creating one's own bucket again succeeds without a change if the request names no tags
// and no other region than the default, and the bucket is already as requested.
func (h *Handlers) Create(w http.ResponseWriter, r *s3request.Request) error {
	create, err := parseCreate(r)
	if err != nil {
		return err
	}
	_, err = h.metadata.Do(r.Context(), metadata.Command{Caller: r.Caller, Bucket: r.BucketRef(), CreateBucket: &create})
	inDefaultRegion := create.Region == ""
	if s3error.CodeOf(err) == s3error.BucketAlreadyOwnedByYou && inDefaultRegion && create.Tags == nil {
		err = h.createAgain(r, create, err) // nil if the bucket is as requested, and else the same refusal
	}
	code := s3error.CodeOf(err)
	if (code == s3error.BucketAlreadyExists || code == s3error.AccessDenied) && h.isShared(r) {
		return s3error.New(s3error.BucketAlreadyOwnedByYou, "Bucket %q exists already.", r.Bucket)
	}
	if code == s3error.BucketAlreadyExists {
		return s3error.New(code, "Bucket %q exists already. To use it with rclone, set no_check_bucket.", r.Bucket)
	}
	// Older masters cannot create a bucket with tags. Given UnsupportedArgument, Terraform sets the tags afterwards.
	if _, tooOld := errors.AsType[*cluster.UpgradeError](err); tooOld && create.Tags != nil {
		return s3error.New(s3error.UnsupportedArgument, "CreateBucket takes tags once all masters are upgraded. Set them with PutBucketTagging.")
	}
	if err != nil {
		return err
	}
	w.Header().Set("Location", "/"+r.Bucket)
	w.WriteHeader(http.StatusOK)
	return nil
}

func parseCreate(r *s3request.Request) (create metadata.CreateBucket, err error) {
	if namespace := r.Header(NamespaceHeader); namespace != "" && namespace != "global" {
		return create, s3error.New(s3error.NotImplemented, "weedd does not support the namespace %.40q. All its buckets are in the global one.", namespace)
	}
	if create.ACL, err = s3request.ParseCannedACL(r.Header("X-Amz-Acl")); err != nil {
		return create, err
	}
	if create.Lock, err = s3request.ParseBucketLock(r.HTTP.Header); err != nil {
		return create, err
	}
	create.LikeMinIO = r.CreatesLikeMinIO
	create.Ownership = rights.Ownership(r.Header("X-Amz-Object-Ownership"))
	create.Region, create.Tags, err = readConfiguration(r)
	return create, err
}

// createAgain decides a request to create a bucket that the caller owns already. It returns nil if the
// bucket is in the default region and already is as requested, and otherwise the refusal. Amazon would
// reset the ACL instead, but some clients create their bucket before each upload.
func (h *Handlers) createAgain(r *s3request.Request, create metadata.CreateBucket, refusal error) error {
	b, err := h.get(r, policy.PutBucketACL)
	if err != nil || b.Region != "" || b.ACL != create.ACL {
		return refusal
	}
	lacksLock := create.Lock && b.Lock == nil
	otherOwnership := create.Ownership != "" && create.Ownership != b.Ownership
	if lacksLock || otherOwnership {
		return refusal
	}
	return nil
}

// isShared reports whether the bucket counts as the caller's. rclone tries to create a bucket before it copies a file, and
// goes on only if it is told so. Amazon says so to all users of the owner's account. Here those
// are the keys that may write to it. A bucket to which anybody may write could be a stranger's, and so does not count.
func (h *Handlers) isShared(r *s3request.Request) bool {
	checkWrite := func(caller metadata.Caller) error {
		_, err := h.metadata.Ask(r.Context(), metadata.Query{Caller: caller, Bucket: r.BucketRef(), Precheck: &metadata.Precheck{Action: policy.PutObject}})
		return err
	}
	anybody := metadata.Caller{Address: r.Caller.Address, TLS: r.Caller.TLS}
	return checkWrite(r.Caller) == nil && s3error.CodeOf(checkWrite(anybody)) == s3error.AccessDenied
}

var validRegion = regexp.MustCompile(`^[A-Za-z0-9._-]{0,63}$`)

// readConfiguration returns the region and the tags in the body of CreateBucket, which may be empty.
// It returns "" for the default region.
func readConfiguration(r *s3request.Request) (region string, tags []metadata.Pair, err error) {
	document, err := r.Document(s3request.MaxSettingSize, signature.BodyOptions{})
	if err != nil || len(document) == 0 {
		return "", nil, err
	}
	var c struct {
		XMLName xml.Name                      `xml:"CreateBucketConfiguration"`
		Region  string                        `xml:"LocationConstraint"`
		Tags    []struct{ Key, Value string } `xml:"Tags>Tag"`
		Other   []xml.Name                    `xml:",any"`
	}
	switch err := s3request.DecodeXML(document, &c); {
	case err != nil:
		return "", nil, err
	case len(c.Other) > 0:
		return "", nil, s3error.New(s3error.NotImplemented, "weedd does not support %.40s in CreateBucketConfiguration.", c.Other[0].Local)
	case !validRegion.MatchString(c.Region):
		return "", nil, s3error.New(s3error.InvalidLocationConstraint, "A region has at most 63 letters, digits, dots, hyphens and underscores.")
	case c.Region != defaultRegion:
		region = c.Region
	}
	for _, tag := range c.Tags {
		tags = append(tags, metadata.Pair{Name: tag.Key, Value: tag.Value})
	}
	return region, tags, cmp.Or(s3request.CheckTagText(tags), s3rules.CheckTags(tags, s3rules.MaxBucketTags))
}

// Head is HeadBucket. With x-weedd-folder it is enough that the caller may list that folder.
func (h *Handlers) Head(w http.ResponseWriter, r *s3request.Request) error {
	q := metadata.Query{Caller: r.Caller, Bucket: r.BucketRef()}
	if folder := r.Query.Get("x-weedd-folder"); folder != "" {
		q.ListObjects = &metadata.Page{Prefix: folder, Delimiter: "/"} // of no objects
	} else {
		q.GetBucket = new(policy.ListBucket)
	}
	answer, err := h.metadata.Ask(r.Context(), q)
	if err != nil {
		return err
	}
	b := answer.Bucket
	w.Header().Set("X-Amz-Bucket-Region", regionOf(b))
	if r.Caller.AccessKey != "" {
		setUsageHeaders(w.Header(), b)
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// Delete is DeleteBucket.
func (h *Handlers) Delete(w http.ResponseWriter, r *s3request.Request) error {
	if _, err := h.metadata.Do(r.Context(), metadata.Command{Caller: r.Caller, Bucket: r.BucketRef(), DeleteBucket: &struct{}{}}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// GetLocation is GetBucketLocation.
func (h *Handlers) GetLocation(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetBucketLocation)
	if err != nil {
		return err
	}
	return s3request.NewDocument("LocationConstraint").Content(b.Region).Send(w, http.StatusOK)
}

// maxBuckets is the size of the largest page of buckets that a client may ask for.
const maxBuckets = 10_000

// allBuckets is the limit of a listing whose client has set none.
const allBuckets = -1

// List is ListBuckets. Without max-buckets it lists them all, since old clients know no pages.
func (h *Handlers) List(w http.ResponseWriter, r *s3request.Request) error {
	limit, err := r.Int("max-buckets", allBuckets)
	if err != nil || limit == 0 || limit > maxBuckets {
		return s3request.InvalidArgument("max-buckets", r.Query.Get("max-buckets"), "must be an integer between 1 and 10000")
	}
	after, err := decodeToken(r)
	if err != nil {
		return err
	}
	list, err := h.listBuckets(r, after, limit)
	if err != nil {
		return err
	}
	d := s3request.NewDocument("ListAllMyBucketsResult").Owner("Owner", r.CallerName).Open("Buckets")
	for _, b := range list.Buckets {
		d.Open("Bucket").Text("Name", b.Name).Time("CreationDate", b.Created).Text("BucketRegion", regionOf(&b))
		if isForConsole(r) {
			d.Optional("PublicBy", b.PublicBy())
			for _, folder := range b.Folders {
				d.Text("Folder", s3request.KeyEncoding("url").Encode(folder))
			}
		}
		d.Close()
	}
	d.Close()
	if list.More {
		d.Text("ContinuationToken", encodeToken(list.Buckets[len(list.Buckets)-1].Name))
	}
	if list.MayNotCreate {
		d.Bool("MayNotCreate", true)
	}
	return d.Optional("Prefix", r.Query.Get("prefix")).Send(w, http.StatusOK)
}

// isForConsole reports whether a ListBuckets asks for the elements that Amazon lacks.
func isForConsole(r *s3request.Request) bool { return r.Query.Has("x-weedd-public-by") }

// listBuckets returns up to limit buckets whose names follow after, and whether there are more. It
// reads pages from the metadata until it has enough, since it filters them by the region that r asks for.
func (h *Handlers) listBuckets(r *s3request.Request, after string, limit int) (list metadata.Answer, _ error) {
	region := r.Query.Get("bucket-region")
	for {
		page := metadata.Page{Prefix: r.Query.Get("prefix"), After: after, Limit: metadata.MaxPage}
		answer, err := r.List(h.metadata, metadata.Query{ListBuckets: &page, WithFolders: isForConsole(r)}, page.Limit)
		if err != nil {
			return list, err
		}
		list.MayNotCreate = answer.MayNotCreate
		for _, b := range answer.Buckets {
			after = b.Name
			if region != "" && region != regionOf(&b) {
				continue
			}
			if len(list.Buckets) == limit {
				list.More = true
				return list, nil
			}
			list.Buckets = append(list.Buckets, b)
		}
		if !answer.More || len(answer.Buckets) == 0 {
			return list, nil
		}
	}
}
