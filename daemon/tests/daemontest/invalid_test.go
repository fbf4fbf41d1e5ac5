package daemontest_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
	"weedd/volume/store/format"
)

// Packages volumehttp, masterhttp and api test each refusal. This test sends a few to every port of a daemon.
func TestAnInvalidRequestGetsAClearErrorAndDamagesNothing(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3, fewVolumes)
		n, s3 := c.Nodes[0], &rotatingClient{c: c, key: c.AddS3Key("app"), nodes: c.Nodes}
		fid := n.MustSubmit("", []byte("a file"))
		s3.expect(http.StatusOK, "PUT /photos", "")
		s3.expect(http.StatusOK, "PUT /photos/cat", "a cat")
		logs := func() (all string) {
			for _, path := range daemontest.Glob("*.dat", n) {
				all += readText(t, path)[format.SuperBlockSize:] // a new, empty volume adds nothing
			}
			return all
		}
		before := logs()

		const wrongMD5 = "AAAAAAAAAAAAAAAAAAAAAA=="
		file, master := "http://"+n.Self.VolumeHTTP+"/"+fid, "http://"+n.Self.MasterHTTP
		for _, invalid := range []struct {
			method, url string
			header      []string
			says        string
		}{
			{"PUT", file + "?ttl=-5m", nil, "ttl"},
			{"PUT", file, []string{"Content-MD5", wrongMD5}, "md5"},
			{"POST", file, []string{"Content-Type", "multipart/form-data; boundary=b"}, "multipart"},
			{"POST", master + "/submit?replication=abc", nil, "replication"},
			{"POST", master + "/dir/assign?count=many", nil, "count"},
		} {
			r, err := testkit.Send(c.HTTP, invalid.method, invalid.url, []byte("other bytes"), invalid.header...)
			if err != nil || r.Status/100 != 4 || !bytes.Contains(bytes.ToLower(r.Body), []byte(invalid.says)) {
				t.Errorf("%v, %v; want a refusal that says %q", r, err, invalid.says)
			}
		}
		for _, invalid := range []struct {
			request string
			header  []string
			status  int
			code    string
		}{
			{"PUT /photos/cat", []string{"Content-MD5: " + wrongMD5}, http.StatusBadRequest, "BadDigest"},
			{"PUT /photos/cat?tagging", nil, http.StatusBadRequest, "MalformedXML"},
			{"PUT /photos/cat?unknown", nil, http.StatusNotImplemented, "NotImplemented"},
			{"DELETE /photos/cat?acl", nil, http.StatusMethodNotAllowed, "MethodNotAllowed"},
			{"DELETE /photos", nil, http.StatusConflict, "BucketNotEmpty"},
		} {
			if _, answer := s3.expect(invalid.status, invalid.request, "other bytes", invalid.header...); !strings.Contains(answer, "<Code>"+invalid.code+"</Code>") {
				t.Errorf("%s: %s, want the code %s", invalid.request, answer, invalid.code)
			}
		}

		wantRead(t, n, fid, "a file")
		s3.wantVersion("/photos/cat", "", "a cat")
		if after := logs(); after != before {
			t.Errorf("the volumes held %q, and now hold %q", before, after)
		}
	})
}
