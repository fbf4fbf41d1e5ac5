package s3

import "testing"

func TestVersioningIsReadAsItWasPut(t *testing.T) {
	t.Parallel()
	const state = "<Status>Enabled</Status><MfaDelete>Disabled</MfaDelete>"
	l := newLab(t)
	l.ann.send("GET /bucket?versioning", "").is(200).lacks("MfaDelete")
	l.ann.send("PUT /bucket?versioning", "<VersioningConfiguration>"+state+"</VersioningConfiguration>").is(200)
	l.ann.send("GET /bucket?versioning", "").is(200, state)
}

func TestARedirectIsStoredButNotCopied(t *testing.T) {
	t.Parallel()
	const redirect, source = "X-Amz-Website-Redirect-Location: ", "X-Amz-Copy-Source: bucket/k"
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "bytes", redirect+"/a", "Content-Type: a/b").is(200)
	l.ann.send("GET /bucket/k", "").is(200, "bytes").has(redirect + "/a")
	l.ann.send("PUT /bucket/copy", "", source).is(200)
	l.ann.send("HEAD /bucket/copy", "").has(redirect, "Content-Type: a/b")
	l.ann.send("PUT /bucket/k", "", source, redirect+"/b").is(200)
	l.ann.send("HEAD /bucket/k", "").has(redirect+"/b", "Content-Type: a/b")
}

func TestAStorageClassIsIgnored(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "bytes", "X-Amz-Storage-Class: REDUCED_REDUNDANCY").is(200)
	l.ann.send("GET /bucket", "").is(200, "<StorageClass>STANDARD<")
}
