package objects_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/checksum"
)

func TestUploadBecomesAnObjectOnce(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		upload := f.createUpload("a%20b", "Content-Type: a/b", "x-amz-meta-a: 1", "x-amz-tagging: a", "x-amz-acl: public-read")
		f.send("PUT "+upload+"&partNumber=1", "old").want(200)
		f.send("PUT "+upload+"&partNumber=1", "new").want(200, "ETag: "+etagOf("new"))
		f.send("GET /photos/a%20b", "").want(404)
		_, id, _ := strings.Cut(upload, "=")
		if got, want := f.blobs.Origin(f.blobs.List()[0].ID), (blobs.Origin{Bucket: "photos", Key: "a b", Upload: id, Part: 1}); got != want {
			t.Errorf("origin %+v, want %+v", got, want)
		}
		for range 2 {
			f.send("POST "+upload, completion("new"), "If-None-Match: *", "x-amz-mp-object-size: 3").want(200).
				wantElements("Location", "http://"+gatewayAddress+"/photos/a%20b").wantElements("ChecksumCRC64NVME", sumOf(checksum.CRC64NVME, "new"))
		}
		f.send("GET /photos/a%20b", "").want(200, "Content-Type: a/b", "x-amz-meta-a: 1", "x-amz-tagging-count: 1").wantBody("new")
		f.anonymous.send("GET /photos/a%20b", "").want(200)
		f.send("DELETE "+upload, "").wantError(404, "NoSuchUpload")
	})
}

func TestRefusedCompletionKeepsTheUpload(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		upload := f.createUpload("a")
		f.send("PUT "+upload+"&partNumber=1", "x").want(200)
		f.send("PUT "+upload+"&partNumber=2", "y").want(200)
		changed := func(from, to string) string { return strings.Replace(completion("x"), from, to, 1) }
		sum := "x-amz-checksum-crc64nvme: " + sumOf(checksum.CRC64NVME, "x")
		for _, c := range []struct {
			document, code string
			headers        []string
		}{
			{"", "MalformedXML", nil},
			{completion(), "MalformedXML", nil},
			{changed("<PartNumber>1</PartNumber>", ""), "MalformedXML", nil},
			{changed(">1<", ">one<"), "MalformedXML", nil},
			{changed(">1<", ">-1<"), "InvalidPart", nil},
			{completion("other"), "InvalidPart", nil},
			{changed("</Part>", "<ChecksumCRC32>short</ChecksumCRC32></Part>"), "InvalidPart", nil},
			{changed("</Part>", "<ChecksumOther>AAAAAA==</ChecksumOther></Part>"), "InvalidPart", nil},
			{changed("</Part>", "<ChecksumCRC64NVME>AAAAAAAAAAA=</ChecksumCRC64NVME></Part>"), "InvalidPart", nil},
			{completion("x", "y"), "EntityTooSmall", nil},
			{completion("x"), "InvalidRequest", []string{"x-amz-mp-object-size: 2"}},
			{completion("x"), "BadDigest", []string{"x-amz-checksum-crc64nvme: AAAAAAAAAAA="}},
			{completion("x"), "BadDigest", []string{"x-amz-checksum-sha256: bad"}},
			{completion("x"), "BadDigest", []string{sum + "-2"}},
			{completion("x"), "InvalidRequest", []string{sum, "x-amz-checksum-crc32: AAAAAA=="}},
			{completion("x"), "InvalidRequest", []string{sum, "x-amz-checksum-type: COMPOSITE"}},
		} {
			f.send("POST "+upload, c.document, c.headers...).wantError(400, c.code)
		}
		f.send("GET "+upload, "").wantElements("PartNumber", "1 2")
		f.send("DELETE "+upload, "").want(204)
		f.send("POST "+upload, completion("x")).wantError(404, "NoSuchUpload")
	})
}

func TestKindsOfChecksumsOfUploads(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for _, c := range []struct{ algorithm, asked, got string }{
			{"sha256", "", "COMPOSITE"},
			{"CRC32", "", "COMPOSITE"},
			{"CRC32", "FULL_OBJECT", "FULL_OBJECT"},
			{"CRC64NVME", "", "FULL_OBJECT"},
			{"CRC64NVME", "COMPOSITE", ""},
			{"SHA1", "FULL_OBJECT", ""},
			{"", "COMPOSITE", ""},
			{"CRC32", "OTHER", ""},
			{"OTHER", "", ""},
		} {
			got := f.send("POST /photos/a?uploads", "", "x-amz-checksum-algorithm: "+c.algorithm, "x-amz-checksum-type: "+c.asked)
			if c.got == "" {
				got.wantError(400, "InvalidRequest")
			} else {
				got.want(200, "x-amz-checksum-algorithm: "+strings.ToUpper(c.algorithm), "x-amz-checksum-type: "+c.got)
			}
		}
	})
}

func TestPagesOfParts(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		upload := f.createUpload("a", "x-amz-checksum-algorithm: CRC32")
		for _, number := range []string{"10000", "3", "7"} {
			f.send("PUT "+upload+"&partNumber="+number, number).want(200)
		}
		f.send("GET "+upload+"&max-parts=2", "").want(200).wantElements("PartNumber", "3 7").wantElements("IsTruncated", "true").wantElements("NextPartNumberMarker", "7")
		f.send("GET "+upload+"&max-parts=5000&part-number-marker=7", "").wantElements("Size", "5").wantElements("ETag", etagOf("10000")).
			wantElements("ChecksumCRC32", sumOf(checksum.CRC32, "10000")).wantElements("IsTruncated", "false").wantElements("MaxParts", "1000").wantElements("ID", "owner owner")
		f.send("GET "+upload+"&max-parts=x", "").wantError(400, "InvalidArgument")
	})
}

func TestPagesOfUploadsListEachOnce(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for _, key := range strings.Fields("a a a b/1 b/2 c%20%01 d/1") {
			f.createUpload(key)
		}
		var listed []string
		for markers, more := "", true; more && len(listed) < 10; {
			page := f.send("GET /photos?uploads&max-uploads=1&delimiter=/&encoding-type=url"+markers, "").want(200)
			listed = append(listed, page.element("Key")+page.element("Prefix"))
			markers = "&key-marker=" + page.element("NextKeyMarker") + "&upload-id-marker=" + url.QueryEscape(page.element("NextUploadIdMarker"))
			more = page.element("IsTruncated") == "true"
		}
		if want := strings.Fields("a a a b/ c%20%01 d/"); !slices.Equal(listed, want) {
			t.Errorf("listed %q, want %q", listed, want)
		}
		f.send("GET /photos?uploads&delimiter=/&max-uploads=4", "").wantElements("NextKeyMarker", "b/").wantElements("NextUploadIdMarker", "")
		f.send("GET /photos?uploads&prefix=b/", "").wantElements("Key", "b/1 b/2")
	})
}

func TestNoRequestMayContradictTheBeginningOfItsUpload(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/source", "x").want(200)
		begun := []string{"x-amz-checksum-algorithm: CRC32", "x-amz-checksum-type: FULL_OBJECT", "x-amz-acl: public-read"}
		upload := f.createUpload("a", begun...)
		part := "PUT " + upload + "&partNumber=1"
		f.send(part, "x", begun...).want(200)
		for header, code := range map[string]string{
			"x-amz-checksum-algorithm: SHA256": "InvalidRequest",
			"x-amz-checksum-type: COMPOSITE":   "BadDigest",
			"x-amz-acl: private":               "InvalidRequest",
		} {
			f.send(part, "x", header).wantError(400, code)
			f.send(part, "", header, "x-amz-copy-source: /photos/source").wantError(400, code)
			f.send("POST "+upload, completion("x"), header).wantError(400, code)
		}
		for range 2 {
			f.send("POST "+upload, completion("x"), begun...).want(200)
		}

		upload = f.createUpload("b", "x-amz-checksum-algorithm: CRC32")
		f.send("PUT "+upload+"&partNumber=1", "x").want(200)
		document := strings.Replace(completion("x"), "</Part>", "<ChecksumCRC32>"+sumOf(checksum.CRC32, "x")+"</ChecksumCRC32></Part>", 1)
		f.send("POST "+upload, document, "x-amz-checksum-type: FULL_OBJECT").wantError(400, "BadDigest")
		f.send("POST "+upload, document, "x-amz-checksum-type: COMPOSITE").want(200)

		upload = f.createUpload("c") // it leaves the checksum open
		f.send("PUT "+upload+"&partNumber=1", "x", begun[:2]...).want(200)
		f.send("POST "+upload, completion("x"), "x-amz-checksum-type: FULL_OBJECT", "x-amz-acl: bucket-owner-full-control").want(200)
	})
}
