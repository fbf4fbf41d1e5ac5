//go:build e2e

package drill

import (
	"fmt"
	"math/rand/v2"
	"net/http"

	"weedd/daemon/s3/api/s3error"
)

const policyBucket = "policy"

// policyFeature changes a policy, and tries it at once at other gateways. The policy opens one of a few
// prefixes to everybody, and closes another even to the owner.
type policyFeature struct{ modelBucket }

func newPolicyFeature(w *world) *policyFeature {
	return &policyFeature{modelBucket{w: w, name: policyBucket, check: checkPolicy}}
}

const policyPrefixes = 3

func policyOpening(open int) string {
	return fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [
{"Effect": "Allow", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::%[1]s/p%[2]d/*"},
{"Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::%[1]s", "Condition": {"StringEquals": {"s3:prefix": "p%[2]d/"}}},
{"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::%[1]s/p%[3]d/*"},
{"Effect": "Deny", "Principal": "*", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::%[1]s", "Condition": {"StringEquals": {"s3:prefix": "p%[3]d/"}}}]}`,
		policyBucket, open, (open+1)%policyPrefixes)
}

func (f *policyFeature) prepare(gateway string) {
	f.at(gateway).create(false)
	f.beginHistory(gateway)
}

func (f *policyFeature) act(r *rand.Rand, gateway string) {
	prefix := r.IntN(policyPrefixes)
	if r.IntN(2) == 0 {
		f.change(gateway, oneOf(r, "", policyOpening(prefix), policyOpening(r.IntN(policyPrefixes))))
		gateway = oneOf(r, f.w.addresses.Load().gateways...)
	}
	q := oneOf(r, s3Request{method: http.MethodGet, path: fmt.Sprintf("?prefix=p%d/", prefix)}, s3Request{method: http.MethodDelete, path: fmt.Sprintf("p%d/nothing", prefix)})
	q.as = oneOf(r, noKey, visitorKey, teamKey)
	opening, closing := policyOpening(prefix), policyOpening((prefix+policyPrefixes-1)%policyPrefixes)
	f.record(gateway, q, func(s bucketState, o reply) (bool, bucketState) {
		if s.policy == opening || q.as == teamKey && s.policy != closing {
			return o.is(""), s
		}
		return o.is(s3error.AccessDenied), s
	}, s3error.AccessDenied)
}

// change puts a policy, or for "" deletes it.
func (f *policyFeature) change(gateway, policy string) {
	q := withDocument(map[bool]string{true: http.MethodDelete, false: http.MethodPut}[policy == ""], "?policy", "%s", policy)
	f.record(gateway, q, func(s bucketState, _ reply) (bool, bucketState) {
		s.policy = policy
		return true, s
	})
}
