//go:build e2e

package drill

import (
	"math/rand/v2"
	"net/http"
	"strings"

	"weedd/daemon/s3/api/s3error"
)

// addSecretChanges changes the secret of a key in a third of the further seeds that have S3. Half of those do so early,
// before the faults can keep it from ending.
func addSecretChanges(seed uint64, s story) story {
	r := rand.New(rand.NewPCG(seed, 70))
	if seed > fixedSeeds && s.shape.s3 && r.IntN(3) == 0 {
		at := oneOf(r, min(1, len(s.steps)), r.IntN(len(s.steps)+1))
		s.steps = insertStep(r, s.steps, at, step{verb: "change-secret", pick: r.IntN(3)})
	}
	return s
}

const denyAll = `{"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}}`

// changeSecret gives a new key a second access key, removes the first, and then denies the key everything. Each change
// must hold for the next request at every gateway.
func changeSecret(w *world, _ *host, s step) {
	if w.shape.protocol > 0 { // it would rule out a downgrade
		return
	}
	c := w.s3
	c.hasChangedSecret.Store(true)
	w.withS3(s.pick, func(_ string, f *folder) {
		name := "changing" + strings.Trim(f.prefix, "/")
		first, second := newCredentials(name), newCredentials(name+"-second")
		if !c.addKey(first, "--read", bucketName) ||
			!w.operator.run("s3", "key", "access", "add", name, "--access-key", second.accessKey, "--secret-file", w.writeSecret(second.name, second.secret)) {
			return
		}
		c.listEverywhere(first, "")
		if !w.operator.run("s3", "key", "access", "remove", name, first.accessKey) {
			return
		}
		c.listEverywhere(first, s3error.InvalidAccessKeyID)
		c.listEverywhere(second, "")
		if w.operator.run("s3", "key", "policy", "put", name, "nothing", w.writeSecret(name+"-policy", denyAll)) {
			c.listEverywhere(second, s3error.AccessDenied)
		}
	})
}

// listEverywhere lists the bucket at each gateway. With a refusal, none may succeed, unless the metadata has forgotten.
func (c *s3Clients) listEverywhere(key credentials, refusal s3error.Code) {
	var expected []s3error.Code
	if refusal != "" {
		expected = append(expected, refusal)
	}
	for _, gateway := range c.w.addresses.Load().gateways {
		r := c.send(gateway, s3Request{method: http.MethodGet, path: "?max-keys=1", as: key}, expected...)
		if refusal != "" && r.ok() && !c.model.hasEverForgotten() {
			c.w.fail(checkObjects, "the key %s must get %s, and may still list: %s", key.name, refusal, r)
		}
	}
}
