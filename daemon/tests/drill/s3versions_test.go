//go:build e2e

package drill

import (
	"math/rand/v2"
	"net/http"

	"weedd/daemon/s3/metadata"
)

const versionBucket = "versions"

// versionFeature writes, reads, lists and deletes versions and markers, while versioning is suspended and enabled.
type versionFeature struct{ modelBucket }

func newVersionFeature(w *world) *versionFeature {
	return &versionFeature{modelBucket{w: w, name: versionBucket, check: checkVersions}}
}

func versioningRequest(to metadata.Versioning) s3Request {
	return withDocument(http.MethodPut, "?versioning", "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", to)
}

func (f *versionFeature) prepare(gateway string) {
	f.at(gateway).create(false)
	f.at(gateway).mustSend(versioningRequest(metadata.VersioningEnabled))
	f.beginHistory(gateway)
}

func (f *versionFeature) act(r *rand.Rand, gateway string) {
	switch n := r.IntN(100); {
	case n < 15 || n < 50 && f.isCrowded():
		f.remove(r, gateway, f.someVersion(r), false)
	case n < 40:
		f.put(gateway, drawKey(r), drawBody(r), versionLock{})
	case n < 50:
		f.put(gateway, drawKey(r), nil, versionLock{})
	case n < 60:
		to := oneOf(r, metadata.VersioningEnabled, metadata.VersioningSuspended)
		f.record(gateway, versioningRequest(to), versioningRule(to))
	case n < 70:
		f.read(gateway, version{key: drawKey(r)})
	case n < 85:
		f.read(gateway, f.someVersion(r))
	default:
		f.list(gateway)
	}
}

func versioningRule(to metadata.Versioning) rule {
	return func(s bucketState, _ reply) (bool, bucketState) {
		s.versioning = to
		return true, s
	}
}
