package api

import "testing"

func TestLocationHasTheSchemeOfThePublicURLAtItsHost(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(o *Options) { o.PublicURL = "https://s3.example.org/" })
	for sent, want := range map[string]string{
		"http://s3.example.org/bucket/k":      "https://s3.example.org/bucket/k",
		"http://bucket.s3.example.org/k":      "https://bucket.s3.example.org/k",
		"http://s3.example.org:9000/bucket/k": "http://s3.example.org:9000/bucket/k",
		"http://localhost/bucket/k":           "http://localhost/bucket/k",
		"https://localhost/bucket/k":          "https://localhost/bucket/k",
	} {
		var upload struct {
			ID string `xml:"UploadId"`
		}
		l.ann.send("POST "+sent+"?uploads", "").decode(&upload)
		l.ann.send("PUT "+sent+"?partNumber=1&uploadId="+upload.ID, "").is(200)
		const parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>d41d8cd98f00b204e9800998ecf8427e</ETag></Part></CompleteMultipartUpload>"
		l.ann.send("POST "+sent+"?uploadId="+upload.ID, parts, "X-Forwarded-Proto: https").is(200, "<Location>"+want+"<")
	}
}
