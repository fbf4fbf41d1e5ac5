package objects_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
)

// signedFields adds to names and values a policy that allows them, and a file of up to 10 bytes.
func (c client) signedFields(fields ...string) []string {
	conditions := `{"bucket":"photos"},["content-length-range",0,10]`
	for field := range slices.Chunk(fields, 2) {
		conditions += fmt.Sprintf(`,["starts-with","$%s",""]`, field[0])
	}
	policy := base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2001-01-01T00:00:00Z","conditions":[` + conditions + `]}`))
	mac := hmac.New(sha1.New, []byte(c.signer.Secret))
	io.WriteString(mac, policy)
	return append(fields, "AWSAccessKeyId", c.signer.AccessKey, "policy", policy, "signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
}

// newForm returns what a browser sends for names and values, and a file named "a b.txt".
func (f *fixture) newForm(fields []string, file string) *http.Request {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for field := range slices.Chunk(fields, 2) {
		form.WriteField(field[0], field[1])
	}
	part, _ := form.CreateFormFile("file", "a b.txt")
	io.WriteString(part, file)
	form.Close()
	return f.anonymous.newRequest("POST /photos", &body, "Content-Type: "+form.FormDataContentType())
}

func (f *fixture) postForm(fields []string, file string) response {
	return f.roundTrip(f.newForm(fields, file))
}

func TestFormStoresItsFileWithItsFields(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		sum := sumOf(checksum.SHA256, "x")
		fields := f.signedFields("key", "in/${filename}", "acl", "public-read", "content-type", "a/b", "x-amz-meta-A", "1", "tagging", twoTags, "x-amz-checksum-sha256", sum)
		f.postForm(fields, "x").want(204, "ETag: "+etagOf("x"), "Location: http://"+gatewayAddress+"/photos/in/a%20b.txt", "x-amz-checksum-sha256: "+sum)
		f.anonymous.send("GET /photos/in/a%20b.txt", "").want(200, "Content-Type: a/b", "x-amz-meta-a: 1").wantBody("x")
		f.send("GET /photos/in/a%20b.txt?tagging", "").wantElements("Key", "a b")
	})
}

func TestFormChoosesItsAnswer(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		post := func(name, value string) response { return f.postForm(f.signedFields("key", "<a&b>", name, value), "x") }
		post("success_action_status", "200").want(200).wantBody("")
		post("success_action_status", "201").want(201).wantElements("Key", "<a&b>").wantElements("ETag", etagOf("x"))
		post("success_action_status", "404").want(204)
		query := "bucket=photos&key=%3Ca%26b%3E&etag=" + strings.ReplaceAll(etagOf("x"), `"`, "%22")
		post("success_action_redirect", "https://app.example/done?a=1#top").want(303, "Location: https://app.example/done?a=1&"+query+"#top")
		post("redirect", "http://app.example").want(303, "Location: http://app.example?"+query)
		post("success_action_redirect", "javascript://app.example/%0aalert(1)").want(204)
	})
}

func TestPolicyExpiresByTheMastersTime(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.behind.Store(int64(400 * 24 * time.Hour))
		f.postForm(f.signedFields("key", "a"), "x").wantError(403, "AccessDenied")
	})
}

func TestRefusedFormStoresNothing(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		forger := f.client
		forger.signer.Secret = "guessed"
		f.postForm(forger.signedFields("key", "a"), "x").wantError(403, "SignatureDoesNotMatch")
		f.postForm(f.stranger.signedFields("key", "a"), "x").wantError(403, "AccessDenied")
		f.postForm([]string{"key", "a"}, "x").wantError(403, "AccessDenied")
		f.postForm(append(f.signedFields("key", "a"), "acl", "public-read"), "x").wantError(403, "AccessDenied")
		f.postForm(f.signedFields("key", "a"), "eleven byte").wantError(400, "EntityTooLarge")
		f.postForm(f.signedFields("key", strings.Repeat("k", 1025)), "x").wantError(400, "KeyTooLongError")
		f.postForm(f.signedFields("key", "a", "x-amz-checksum-crc32", "AAAAAA=="), threeBlobs).wantError(400, "BadDigest")
		f.postForm(f.signedFields("key", "a", "tagging", "a=b"), "x").wantError(400, "MalformedXML")
		f.postForm(f.signedFields("key", "a", "x-amz-server-side-encryption", "AES256"), "x").wantError(501, "NotImplemented")
		f.wantBlobs(0)

		f.do(metadata.Command{UpdateBucket: &metadata.UpdateBucket{ACL: new(rights.PublicReadWrite)}})
		f.postForm([]string{"key", "a"}, "x").want(204)
	})
}
