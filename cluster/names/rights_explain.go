package names

import (
	"fmt"

	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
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
}

// Explanation is the answer to Explain.
type Explanation struct {
	Action    policy.Action // that was decided; it differs for a version
	Allowed   bool
	Reason    string
	Statement int  // of the policy, from 1, if one applies
	Missing   bool // the object, whose ACL and tags might matter, does not exist
}

// explain decides the request that q describes as a real one would be decided, and gives the reason in words.
func explain(r *reader, b *bucket, q *Explain) (Answer, error) {
	switch {
	case q.Action.Class() == policy.Unknown:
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
	if key.Disabled {
		reason := fmt.Sprintf("key %s is disabled; weedd s3 key enable %[1]s enables it", key.Name)
		return Answer{Explanation: &Explanation{Action: q.Action, Reason: reason}}, nil
	}
	a := accessTo(r, principal{name: q.KeyName, allBuckets: key.AllBuckets, address: q.Address, tls: q.TLS, cannedACL: q.CannedACL, referer: q.Referer}, b)
	try := attempt{action: q.Action, key: q.Key, version: q.Version, tags: q.Tags}
	if q.Action.Class() == policy.ListsBucket {
		try.page = &q.Page
	}
	var e Explanation
	if q.Action.OnObject() && q.Action.Class() != policy.WritesObject { // the tags and the ACL of the stored object count
		o, err := r.version(b, q.Key, q.Version)
		if err != nil {
			return Answer{}, err
		}
		e.Missing = o.present() == nil
		if !e.Missing {
			try.stored = &o.Meta
		}
	}
	v := a.decide(try)
	e.Action, e.Allowed, e.Reason = v.action, v.allowed(), a.describe(v)
	if v.hasStatement() {
		e.Statement = v.statement + 1
	}
	return Answer{Explanation: &e}, nil
}

// describe gives the reason of a verdict, for an admin.
func (a *access) describe(v verdict) string {
	var statement string
	if v.hasStatement() {
		statement = fmt.Sprintf("statement %d", v.statement+1)
		if sid := a.policy.Statements[v.statement].Sid; sid != "" {
			statement += fmt.Sprintf(" (%.100q)", sid)
		}
		statement += " of the bucket's policy"
	}
	list := "the bucket's ACL " + string(v.list)
	if v.action.Class() == policy.ReadsObject {
		list = "the object's ACL " + string(v.list)
	}
	has := fmt.Sprintf("key %s has the right %s, and the action needs %s", a.who.name, a.right, v.need)
	if a.right != NoRight && a.right == a.who.allBuckets {
		has = fmt.Sprintf("key %s has the right %s on all buckets, and the action needs %s", a.who.name, a.right, v.need)
	}
	if !a.who.hasKey() {
		has = fmt.Sprintf("the action needs a key with the right %s", v.need)
	}
	switch v.reason {
	case ownsPolicy:
		return fmt.Sprintf("key %s owns the bucket, and no policy can keep an owner from the policy", a.who.name)
	case byRight:
		return has
	case byPolicy:
		return statement + " allows it"
	case byACL:
		return list + " allows it"
	case deniedByPolicy:
		return statement + " denies it, whatever else allows it"
	case bySource, notTheSource:
		return "only the key that weedd s3 replica accept has named may do it"
	case readOnlyReplica:
		return "the bucket is a read-only replica, and the key of its source manages nothing in it"
	case blockedACL:
		return "the request sets a public ACL, and the bucket has BlockPublicAcls"
	case restrictedPolicy:
		return statement + " would allow it, but the policy is public, and the bucket has RestrictPublicBuckets"
	case unsignedPolicy:
		return statement + " would allow it, but a request about the policy must be signed"
	case ignoredACL:
		return list + " would allow it, but the bucket has IgnorePublicAcls or BucketOwnerEnforced"
	}
	if a.policy == nil {
		return has + "; no ACL allows it, and the bucket has no policy"
	}
	return has + "; neither an ACL nor a statement of the bucket's policy allows it"
}
