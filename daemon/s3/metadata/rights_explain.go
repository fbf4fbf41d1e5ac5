package metadata

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// Explain asks how a request in the query's bucket would be decided.
type Explain struct {
	KeyName string // "" for an anonymous request
	Action  policy.Action
	Key     string // of the object
	Version VersionID

	Address   string
	TLS       bool
	CannedACL string
	Tags      []Pair // that the request brings
	Page      Page   // of a listing
	Referer   string

	Claims     []Pair // of a session of the key
	Encryption string

	AccessKey     string    // one of the key's, whose terms then count
	Now           time.Time // for its end
	IfAbsent      bool      // the request has If-None-Match: *
	RetentionDays int64
	CustomerKey   bool
}

// explain decides the request that q describes as a real one would be decided, and gives the reason in words.
func explain(r *reader, b *bucket, q *Explain) (Answer, error) {
	if b.LikeMinIO {
		q = new(*q)
		q.Key = strings.TrimLeft(q.Key, "/")
	}
	switch {
	case q.Action.Class() == policy.Unknown && !q.Action.NeedsNoBucket():
		return Answer{}, s3error.New(s3error.InvalidArgument, "The action %.64q is unknown.", q.Action)
	case q.Action.OnObject() && q.Key == "":
		return Answer{}, s3error.New(s3error.InvalidArgument, "%s is an action on an object. Name one, as in %s/NAME.", q.Action, b.name)
	case !q.Action.OnObject() && (q.Key != "" || q.Version != ""):
		return Answer{}, s3error.New(s3error.InvalidArgument, "%s is an action on a bucket. Name no object.", q.Action)
	}
	if err := checkOwner(r, q.KeyName); err != nil {
		return Answer{}, err
	}
	key, _ := r.keyByName(q.KeyName)
	if q.AccessKey != "" {
		if _, _, err := findAccessKey(r, q.KeyName, q.AccessKey); err != nil {
			return Answer{}, err
		}
		key, _ = r.signer(q.AccessKey)
	}
	if reason := whyNoRequest(key, q); reason != "" {
		return Answer{Explanation: &rights.Explanation{Action: q.Action, Reason: reason}}, nil
	}
	caller := Caller{Address: q.Address, TLS: q.TLS, CannedACL: q.CannedACL, Referer: q.Referer, Encryption: q.Encryption, Session: &Session{Claims: q.Claims}}
	who := caller.withKey(r, key)
	a := accessTo(r, who, b).Access
	switch q.Action {
	case policy.CreateBucket:
		a = *rights.NewAccessOutside(who, b.name, who.MayCreate)
	case policy.ListAllMyBuckets:
		a = *rights.NewAccessOutside(who, "", who.HasKey())
	}
	try := rights.Attempt{Action: q.Action, Key: q.Key, OnVersion: q.Version != "", Tags: q.Tags, Write: policy.Writes, RetentionDays: q.RetentionDays, CustomerKey: q.CustomerKey}
	if q.IfAbsent {
		try.Write = policy.WritesIfAbsent
	}
	if q.Action.Class() == policy.ListsBucket {
		try.Lists, try.Listing = true, listing(q.Action, q.Page).Listing
	}
	missing := false
	if q.Action.OnObject() && q.Action.Class() != policy.WritesObject { // the tags and the ACL of the stored object count
		o, err := r.version(b, q.Key, q.Version)
		if err != nil {
			return Answer{}, err
		}
		missing = o.present() == nil
		if !missing {
			try.Stored = o.Meta.stored()
		}
	}
	e := a.Explain(try)
	if e.Allowed && q.CustomerKey && q.Action == policy.PutObject && b.Encryption.BlocksCustomerKeys() {
		e = rights.Explanation{Action: e.Action, Reason: "the bucket's encryption configuration blocks uploads with the client's key (SSE-C)"}
	}
	e.Missing = missing
	for _, name := range key.Policies.Claims {
		if !e.Allowed && !slices.ContainsFunc(q.Claims, func(c Pair) bool { return c.Name == name && policy.IsValue(c.Value) }) {
			e.Reason += fmt.Sprintf("; ${jwt:%s} has no value, which takes a session whose token has that claim as one text without a slash", name)
		}
	}
	return Answer{Explanation: &e}, nil
}

// whyNoRequest says why all requests of a key are refused, or of the access key that q names; "" if they are not.
func whyNoRequest(key Key, q *Explain) string {
	switch {
	case key.Disabled:
		return fmt.Sprintf("key %s is disabled; weedd s3 key enable %[1]s enables it", key.Name)
	case q.AccessKey != "" && key.Inactive:
		return "the access key is inactive"
	case key.Terms.CheckTime(q.Now) != nil:
		return "the access key has expired"
	}
	return ""
}
