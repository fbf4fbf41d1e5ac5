package objects_test

import (
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

const (
	isMarker = "X-Amz-Delete-Marker: true"
	noMarker = "X-Amz-Delete-Marker: "
	// unknownVersion is well-formed.
	unknownVersion = "00000000000000010000000000000001"
)

func versionIs(id string) string { return "X-Amz-Version-Id: " + id }

func sourceVersionIs(id string) string { return "X-Amz-Copy-Source-Version-Id: " + id }

// version returns the id that a response must name.
func (r response) version() string {
	r.t.Helper()
	id := r.header.Get("X-Amz-Version-Id")
	if id == "" || id == "null" {
		r.t.Fatalf("%s: status %d, version %q, body %.500q", r.request, r.status, id, r.body)
	}
	return id
}

func versioningDocument(content string) string {
	return "<VersioningConfiguration>" + content + "</VersioningConfiguration>"
}

func (f *fixture) setVersioning(status string) {
	f.t.Helper()
	f.send("PUT /photos?versioning", versioningDocument("<Status>"+status+"</Status>")).want(200)
}

func TestVersioningIsSetOnlyAsAsked(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const enabled = "<Status>Enabled</Status>"
		for content, code := range map[string]string{
			"": "IllegalVersioningConfigurationException", "<Status>enabled</Status>": "MalformedXML", "<Status>": "MalformedXML",
			enabled + "<MfaDelete>Enabled</MfaDelete>": "NotImplemented", enabled + "<MfaDelete>On</MfaDelete>": "MalformedXML",
			enabled + "<ExcludedPrefixes><Prefix>tmp</Prefix></ExcludedPrefixes>": "NotImplemented",
		} {
			f.send("PUT /photos?versioning", versioningDocument(content)).wantElements("Code", code)
		}
		f.stranger.send("PUT /photos?versioning", versioningDocument(enabled)).wantError(403, "AccessDenied")
		f.stranger.send("GET /photos?versioning", "").wantError(403, "AccessDenied")
		f.send("GET /photos?versioning", "").want(200).wantElements("Status", "")
		f.send("PUT /photos?versioning", versioningDocument(enabled+"<MfaDelete>Disabled</MfaDelete>")).want(200)
		f.send("GET /photos?versioning", "").wantElements("Status", "Enabled")
		f.setVersioning("Suspended")
		f.send("GET /photos?versioning", "").wantElements("Status", "Suspended")
	})
}

func TestEachOperationReachesTheVersionThatItNames(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "before").want(200, versionIs(""))
		f.send("GET /photos/a?versionId=null", "").want(200, versionIs(""))
		f.setVersioning("Enabled")
		old := f.send("PUT /photos/a", "old").version()
		current := f.send("PUT /photos/a", "current").version()
		a := "/photos/a?versionId=" + old

		f.send("GET /photos/a", "").want(200, versionIs(current), noMarker).wantBody("current")
		f.send("GET /photos/a?versionId=null", "").want(200, versionIs("null")).wantBody("before")
		f.send("GET "+a, "", "Range: bytes=1-").want(206, versionIs(old)).wantBody("ld")
		f.send("HEAD "+a, "", "If-None-Match: "+etagOf("old")).want(304, versionIs(old))
		f.send("GET "+a+"&attributes", "", "X-Amz-Object-Attributes: ObjectSize").want(200, versionIs(old)).wantElements("ObjectSize", "3")

		f.send("PUT "+a+"&tagging", twoTags).want(200, versionIs(old))
		f.send("GET "+a+"&tagging", "").want(200, versionIs(old)).wantElements("Key", "a b")
		f.send("GET /photos/a?tagging", "").want(200, versionIs(current)).wantElements("Key", "")
		f.send("DELETE "+a+"&tagging", "").want(204, versionIs(old))
		f.send("GET "+a+"&tagging", "").want(200).wantElements("Key", "")

		f.send("PUT "+a+"&acl", "", "X-Amz-Acl: public-read").want(200, versionIs(old))
		f.send("GET "+a+"&acl", "").wantElements("Permission", "READ FULL_CONTROL")
		f.anonymous.send("GET "+a, "").want(200).wantBody("old")
		f.anonymous.send("GET /photos/a", "").wantError(403, "AccessDenied")

		f.send("DELETE "+a, "", "If-Match: "+etagOf("current")).wantError(412, "PreconditionFailed")
		f.send("DELETE "+a, "").want(204, versionIs(old), noMarker)
		f.send("GET "+a, "").wantError(404, "NoSuchVersion")
		f.send("GET /photos/a?versionId=7", "").wantError(400, "InvalidArgument")
		f.send("DELETE /photos/a?versionId="+unknownVersion, "").want(204, noMarker)
		f.send("GET /photos?versions", "").wantElements("VersionId", current+" null").wantElements("IsLatest", "true false")
	})
}

func TestADeleteMarkerShowsInTheHeaders(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.setVersioning("Enabled")
		first := f.send("PUT /photos/a", "x").version()
		marker := f.send("DELETE /photos/a", "").want(204, isMarker).version()
		f.send("HEAD /photos/a", "").want(404, isMarker, versionIs(marker))
		f.send("GET /photos/a?versionId="+marker, "").wantError(405, "MethodNotAllowed").want(405, isMarker, versionIs(marker), "Allow: DELETE")
		f.send("HEAD /photos/never", "").want(404, noMarker, versionIs(""))
		f.stranger.send("HEAD /photos/a", "").want(403, noMarker, versionIs(""))
		f.send("PUT /photos/b", "", fromA).wantError(404, "NoSuchKey").want(404, noMarker, versionIs(""))
		f.send("PUT /photos/b", "", fromA+"?versionId="+marker).wantError(400, "InvalidRequest").want(400, noMarker)
		f.send("DELETE /photos/a?versionId="+marker, "").want(204, isMarker, versionIs(marker))
		f.send("GET /photos/a", "").want(200, versionIs(first))

		f.setVersioning("Suspended")
		f.send("PUT /photos/a", "y").want(200, versionIs(""))
		f.send("GET /photos/a", "").want(200, versionIs("null"))
		f.send("DELETE /photos/a", "").want(204, isMarker, versionIs("null"))
	})
}

func deleteDocument(keysAndVersions ...string) (document string) {
	for pair := range slices.Chunk(keysAndVersions, 2) {
		document += fmt.Sprintf("<Object><Key>%s</Key><VersionId>%s</VersionId></Object>", pair[0], pair[1])
	}
	return "<Delete>" + document + "</Delete>"
}

func TestDeleteManySaysWhatBecameOfEachVersion(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.setVersioning("Enabled")
		version, marker := f.send("PUT /photos/a", "x").version(), f.send("DELETE /photos/b", "").version()
		got := f.send("POST /photos?delete", deleteDocument("a", strings.Repeat("7", 200), "a", version, "b", marker, "c", "")).want(200)
		added := f.send("GET /photos?versions", "").wantElements("Key", "c").element("VersionId")
		got.wantElements("Code", "InvalidArgument").wantElements("Deleted", "<Key>a</Key><VersionId>"+version+"</VersionId> "+
			"<Key>b</Key><VersionId>"+marker+"</VersionId><DeleteMarker>true</DeleteMarker><DeleteMarkerVersionId>"+marker+"</DeleteMarkerVersionId> "+
			"<Key>c</Key><DeleteMarker>true</DeleteMarker><DeleteMarkerVersionId>"+added+"</DeleteMarkerVersionId>")
	})
}

func TestCopiesFormsAndCompletionsMakeVersions(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.setVersioning("Enabled")
		old := f.send("PUT /photos/a", "old", "X-Amz-Meta-N: 1").version()
		posted := f.postForm(f.signedFields("key", "a"), "posted").want(204).version()

		f.send("PUT /photos/a", "", fromA).wantError(400, "InvalidRequest")
		changed := f.send("PUT /photos/a", "", fromA, "X-Amz-Metadata-Directive: REPLACE", "X-Amz-Meta-N: 2").want(200, sourceVersionIs(posted)).version()
		f.send("GET /photos/a?versionId="+posted, "").want(200, "X-Amz-Meta-N: ").wantBody("posted")
		f.send("GET /photos/a", "").want(200, "X-Amz-Meta-N: 2").wantBody("posted")

		back := f.send("PUT /photos/a", "", fromA+"?versionId="+old).want(200, sourceVersionIs(old)).version()
		f.send("GET /photos/a", "").want(200, versionIs(back), "X-Amz-Meta-N: 1").wantBody("old")

		upload := f.createUpload("a")
		f.send("PUT "+upload+"&partNumber=1", "", fromA+"?versionId="+posted).want(200, sourceVersionIs(posted), versionIs(""))
		completed := f.send("POST "+upload, completion("posted")).want(200).version()
		f.send("POST "+upload, completion("posted")).want(200, versionIs(completed))
		f.send("GET /photos?versions", "").wantElements("VersionId", strings.Join([]string{completed, back, changed, posted, old}, " "))
	})
}

// The bucket is read before versioning begins, and the command is applied after that.
func TestACopyOntoItselfKeepsTheVersionIfVersioningBeginsMeanwhile(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "x", "X-Amz-Meta-N: 1").want(200)
		f.send("PUT /photos/a", "", fromA+"?versionId=null").wantError(400, "InvalidRequest")
		f.metadata.beforeDo.set(func(metadata.Command) error {
			f.do(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}})
			return nil
		})
		f.send("PUT /photos/a", "", fromA, "X-Amz-Metadata-Directive: REPLACE").want(200).version()
		f.send("GET /photos/a?versionId=null", "").want(200, "X-Amz-Meta-N: 1")
	})
}

func TestALongCopyStillNamesItsVersion(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.setVersioning("Enabled")
		source := f.send("PUT /photos/a", "x").version()
		f.blobs.beforeRead.set(func([]metadata.Blob) { time.Sleep(15 * time.Second) })
		f.send("PUT /photos/b", "", fromA).want(200).wantElements("VersionId", "").version()

		f.blobs.beforeRead.set(func([]metadata.Blob) { time.Sleep(time.Minute + time.Second) })
		began := time.Now()
		resp, err := f.transport.RoundTrip(f.newRequest("PUT /photos/b", nil, fromA))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if waited := time.Since(began); waited > 25*time.Second {
			t.Errorf("the first byte came after %v", waited)
		}
		body, err := io.ReadAll(resp.Body)
		id := f.send("HEAD /photos/b", "").version()
		response{t: t, request: "copy", status: resp.StatusCode, header: resp.Header, body: string(body), err: err}.want(200, sourceVersionIs(source)).wantElements("VersionId", id)
		if got := resp.Trailer.Get("X-Amz-Version-Id"); got != id {
			t.Errorf("the trailer names %q, want %q", got, id)
		}
	})
}

// listedVersion finds a version, a delete marker or a common prefix.
var listedVersion = regexp.MustCompile(`<(Version|DeleteMarker)><Key>(.*?)</Key>.*?<VersionId>(\w+)</VersionId><IsLatest>(\w+)<|<(CommonPrefixes)><Prefix>(.*?)<`)

// listVersions follows the markers to the end of a listing.
func (f *fixture) listVersions(query string) (rows []string) {
	f.t.Helper()
	for markers := ""; len(rows) < 100; {
		page := f.send("GET /photos?versions&encoding-type=url&"+query+markers, "").want(200)
		for _, match := range listedVersion.FindAllStringSubmatch(page.body, -1) {
			rows = append(rows, strings.TrimSpace(strings.Join(match[1:], " ")))
		}
		if page.element("IsTruncated") != "true" {
			break
		}
		markers = "&key-marker=" + page.element("NextKeyMarker") + "&version-id-marker=" + page.element("NextVersionIdMarker")
	}
	return rows
}

func TestPagesOfVersionsJoinWithoutGaps(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "x").want(200)
		f.setVersioning("Enabled")
		write := func(method, key string) string {
			return f.send(method+" /photos/"+url.PathEscape(key), "").version()
		}
		a, marker, b1, b2, c1, c2 := write("PUT", "a"), write("DELETE", "a"), write("PUT", "b/1"), write("DELETE", "b/2"), write("PUT", "c &+"), write("PUT", "c &+")
		first := []string{"DeleteMarker a " + marker + " true", "Version a " + a + " false", "Version a null false"}
		folder := []string{"Version b/1 " + b1 + " true", "DeleteMarker b/2 " + b2 + " true"}
		last := []string{"Version c%20%26%2B " + c2 + " true", "Version c%20%26%2B " + c1 + " false"}
		for query, want := range map[string][]string{
			"": slices.Concat(first, folder, last), "max-keys=1": slices.Concat(first, folder, last), "max-keys=2": slices.Concat(first, folder, last),
			"max-keys=1&delimiter=/": slices.Concat(first, []string{"CommonPrefixes b/"}, last),
			"max-keys=4&delimiter=/": slices.Concat(first, []string{"CommonPrefixes b/"}, last),
			"prefix=b/&delimiter=/":  folder, "key-marker=b/2": last, "max-keys=0": nil,
		} {
			if got := f.listVersions(query); !slices.Equal(got, want) {
				t.Errorf("%s lists %q, want %q", query, got, want)
			}
		}
		f.send("GET /photos?versions&version-id-marker="+a, "").wantError(400, "InvalidArgument")
		f.send("GET /photos?versions&key-marker=a&version-id-marker=7", "").wantError(400, "InvalidArgument")
		f.stranger.send("GET /photos?versions", "").wantError(403, "AccessDenied")
	})
}
