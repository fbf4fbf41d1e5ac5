package objects

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"weedd/daemon/s3/api/s3error"
)

const (
	accessKey = "WEEDD0EXAMPLE"
	secret    = "the/secret+of-the-tests"
	boundary  = "the-boundary"
)

func now() time.Time { return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC) }

// document returns a policy that allows keys below up/ in the bucket photos.
func document(conditions string) string {
	return `{"expiration": "2030-01-01T00:10:00.000Z", "conditions": [{"bucket": "photos"}, ["starts-with", "$key", "up/"]` + conditions + `]}`
}

// Fields are names and values in turn.
func signed2(document string) []string {
	policy := base64.StdEncoding.EncodeToString([]byte(document))
	return []string{"AWSAccessKeyId", accessKey, "policy", policy, "signature", signer.PostPresignSignatureV2(policy, secret)}
}

func signed4(conditions string) []string {
	credential := accessKey + "/20300101/moon-1/s3/aws4_request"
	conditions += `, {"x-amz-algorithm": "AWS4-HMAC-SHA256"}, {"x-amz-date": "20300101T000000Z"}, {"x-amz-credential": "` + credential + `"}`
	policy := base64.StdEncoding.EncodeToString([]byte(document(conditions)))
	return []string{
		"x-amz-algorithm", "AWS4-HMAC-SHA256", "x-amz-date", "20300101T000000Z", "x-amz-credential", credential,
		"policy", policy, "x-amz-signature", signer.PostPresignSignatureV4(policy, now(), secret, "moon-1"),
	}
}

func encode(fields ...string) []byte {
	var b bytes.Buffer
	w := multipart.NewWriter(&b)
	w.SetBoundary(boundary)
	for pair := range slices.Chunk(fields, 2) {
		part, _ := w.CreateFormFile(pair[0], `C:\pictures\cat.png`)
		io.WriteString(part, pair[1])
	}
	w.Close()
	return b.Bytes()
}

func read(data []byte) (*postForm, error) {
	r := &http.Request{Header: http.Header{"Content-Type": {"multipart/form-data; boundary=" + boundary}}, Body: io.NopCloser(bytes.NewReader(data))}
	return readForm(r, "photos")
}

// upload takes a server's steps, and returns the file.
func upload(data []byte) (*postForm, string, error) {
	form, err := read(data)
	if err != nil {
		return nil, "", err
	}
	if err := form.Claim.Verify(secret); err != nil {
		return nil, "", err
	}
	body, err := form.Open(now())
	if err != nil {
		return nil, "", err
	}
	file, err := io.ReadAll(body)
	return form, string(file), err
}

func TestThePolicyDecidesInBothVersions(t *testing.T) {
	for name, c := range map[string]struct {
		conditions, key string
		fields          []string
		code            s3error.Code
	}{
		"plain":                     {},
		"another key":               {key: "down/a", code: s3error.AccessDenied},
		"another bucket":            {conditions: `, {"bucket": "other"}`, fields: []string{"bucket", "other"}, code: s3error.AccessDenied},
		"filename":                  {conditions: `, {"key": "up/cat.png"}`, key: "up/${filename}"},
		"field without a condition": {fields: []string{"acl", "public-read"}, code: s3error.AccessDenied},
		"ignored field":             {fields: []string{"x-ignore-me", "a\nb"}},
		"names in any case":         {conditions: `, ["EQ", "$aCl", "private"]`, fields: []string{"AcL", "private"}},
		"values in one case":        {conditions: `, {"acl": "private"}`, fields: []string{"acl", "Private"}, code: s3error.AccessDenied},
		"repeated field":            {conditions: `, {"acl": "private"}`, fields: []string{"acl", "private", "acl", "public-read"}, code: s3error.AccessDenied},
		"missing field":             {conditions: `, ["starts-with", "$x-amz-meta-a", "b"]`, code: s3error.AccessDenied},
		"escaped dollar":            {conditions: `, {"key": "up/\$\\$"}`, key: `up/$\$`},
		"allowed types":             {conditions: `, ["starts-with", "$Content-Type", "image/"]`, fields: []string{"content-type", "image/png, image/gif"}},
		"one type too many":         {conditions: `, ["starts-with", "$Content-Type", "image/"]`, fields: []string{"content-type", "image/png,text/html"}, code: s3error.AccessDenied},
		"exact length":              {conditions: `, ["content-length-range", 4, "4"]`},
		"too long":                  {conditions: `, ["content-length-range", 0, 3], ["content-length-range", 0, 9]`, code: s3error.EntityTooLarge},
		"too short":                 {conditions: `, ["content-length-range", 5, 9]`, code: s3error.EntityTooSmall},
		"negative length":           {conditions: `, ["content-length-range", -1, 9]`, code: s3error.InvalidPolicyDocument},
		"half a range":              {conditions: `, ["content-length-range", 0]`, code: s3error.InvalidPolicyDocument},
		"empty condition":           {conditions: `, {}`, code: s3error.InvalidPolicyDocument},
		"unknown operator":          {conditions: `, ["ends-with", "$key", "a"]`, code: s3error.InvalidPolicyDocument},
		"right checksum":            {fields: []string{"x-amz-checksum-crc32", "rfPzYw=="}},
		"wrong checksum":            {fields: []string{"x-amz-checksum-crc32", "AAAAAA=="}, code: s3error.BadDigest},
	} {
		for _, signature := range [][]string{signed2(document(c.conditions)), signed4(c.conditions)} {
			form, file, err := upload(encode(slices.Concat(signature, c.fields, []string{"key", cmp.Or(c.key, "up/a"), "file", "data", "submit", "Send"})...))
			if s3error.CodeOf(err) != c.code || err == nil && (file != "data" || form.Claim.AccessKey != accessKey) {
				t.Errorf("%s, %s: %q, %#v", name, signature[0], file, err)
			}
		}
	}
}

func TestAFormMustBeComplete(t *testing.T) {
	rest := []string{"key", "up/a", "file", "data"}
	changed := func(old, new string) []string {
		return append(signed2(strings.Replace(document(""), old, new, 1)), rest...)
	}
	for name, c := range map[string]struct {
		fields []string
		code   s3error.Code
	}{
		"anonymous":            {rest, ""},
		"large file":           {[]string{"key", "a", "file", strings.Repeat("x", 200_000)}, ""},
		"expired":              {changed("00:10:00", "00:00:00"), s3error.AccessDenied},
		"any bucket":           {changed(`{"bucket": "photos"},`, ""), s3error.AccessDenied},
		"odd time":             {changed("01T00", "01 00"), s3error.InvalidPolicyDocument},
		"EXPIRATION":           {changed("expiration", "EXPIRATION"), s3error.InvalidPolicyDocument},
		"CONDITIONS":           {changed("conditions", "CONDITIONS"), s3error.InvalidPolicyDocument},
		"more than a policy":   {changed("]]}", "]]}}"), s3error.InvalidPolicyDocument},
		"no signature":         {append(signed2(document(""))[:4], rest...), s3error.InvalidArgument},
		"no access key":        {append(signed2(document(""))[2:], rest...), s3error.InvalidArgument},
		"no policy":            {append(slices.Delete(signed4(""), 6, 8), rest...), s3error.InvalidArgument},
		"another policy":       {slices.Concat(signed2("{}")[:4], signed2(document(""))[4:], rest), s3error.SignatureDoesNotMatch},
		"version 4A":           {slices.Concat([]string{"x-amz-algorithm", "AWS4-ECDSA-P256-SHA256"}, signed4("")[2:], rest), s3error.NotImplemented},
		"key after the file":   {[]string{"file", "data", "key", "a"}, s3error.InvalidArgument},
		"two keys":             {append([]string{"KEY", "b"}, rest...), s3error.InvalidArgument},
		"line end in a header": {append([]string{"x-amz-meta-a", "b\r\nc: d"}, rest...), s3error.InvalidArgument},
		"no file":              {rest[:2], s3error.IncorrectNumberOfFilesInPostRequest},
		"two files":            {append(rest, "file", "more"), s3error.IncorrectNumberOfFilesInPostRequest},
		"long field":           {append([]string{"a", strings.Repeat("x", maxFormFields)}, rest...), s3error.MaxPostPreDataLengthExceededError},
		"many fields":          {append(slices.Repeat([]string{"a", ""}, 2000), rest...), s3error.MaxPostPreDataLengthExceededError},
		"much after the file":  {append(rest, "a", strings.Repeat("x", 2*maxAroundFile)), s3error.MaxPostPreDataLengthExceededError},
	} {
		if _, _, err := upload(encode(c.fields...)); s3error.CodeOf(err) != c.code {
			t.Errorf("%s: %#v, want %q", name, err, c.code)
		}
	}
}

func TestAnUnverifiedFormDoesNotOpen(t *testing.T) {
	form, err := read(encode(append(signed4(""), "key", "up/a", "file", "data")...))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := form.Open(now()); err == nil {
		t.Error("opened")
	}
}

func TestAFormThatBreaksOffIsRefused(t *testing.T) {
	data := bytes.TrimSpace(encode("key", "a", "file", "data"))
	for i := range data {
		if _, file, err := upload(data[:i]); s3error.CodeOf(err) == "" {
			t.Errorf("%q gives %q, %v", data[:i], file, err)
		}
	}
}

func TestNoChangeOfOneByteChangesTheFieldsOfASignedForm(t *testing.T) {
	data := encode(append(signed4(`, {"key": "up/a"}, {"acl": "private"}`), "key", "up/a", "acl", "private", "file", "data")...)
	want, _, err := upload(data)
	if err != nil {
		t.Fatal(err)
	}
	for i := range data {
		changed := bytes.Clone(data)
		changed[i] ^= 1
		if got, _, err := upload(changed); err == nil && fmt.Sprint(got.Fields) != fmt.Sprint(want.Fields) {
			t.Errorf("accepted %s", changed)
		}
	}
}

func FuzzForm(f *testing.F) {
	f.Add(encode("key", "${filename}", "file", "data", "a", "b"))
	f.Add(encode(append(signed4(""), "key", "up/a", "file", "data")...))
	f.Fuzz(func(t *testing.T, data []byte) {
		form, file, err := upload(data)
		if err != nil && s3error.CodeOf(err) == "" {
			t.Fatalf("%#v is no refusal", err)
		}
		if err == nil && (!bytes.Contains(data, []byte(file)) || form.Claim.AccessKey != "" && !strings.HasPrefix(form.Fields.Get("Key"), "up/")) {
			t.Fatalf("accepted %q with %v", file, form.Fields)
		}
	})
}

func FuzzPolicy(f *testing.F) {
	f.Add(document(`, ["content-length-range", 1, "9"], {"acl": "\$"}`))
	f.Fuzz(func(t *testing.T, document string) {
		p, err := parseFormPolicy(base64.StdEncoding.EncodeToString([]byte(document)))
		if err != nil {
			if s3error.CodeOf(err) != s3error.InvalidPolicyDocument {
				t.Fatalf("%#v is no refusal", err)
			}
			return
		}
		if p.sizes.min < 0 || p.sizes.max < 0 || p.check(http.Header{}, p.expiration) == nil {
			t.Fatalf("accepted %+v", p)
		}
	})
}
