//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// wireClient sends requests over one connection for as long as the server keeps it. Unlike net/http, it
// repeats none, and shows headers as they were sent.
type wireClient struct {
	url     string // its host is never looked up
	address string
	roots   *x509.CertPool
	key     signature.Signer
	conn    net.Conn // nil before the next request makes one
}

// connect returns a client of the proxy.
func (r *runningProxy) connect(t *testing.T, url string, key signature.Signer) *wireClient {
	c := &wireClient{url: url, address: r.addr + url[strings.LastIndex(url, ":"):], roots: r.roots, key: key}
	t.Cleanup(c.hangUp)
	return c
}

// bypass returns a client that sends the same requests straight to a node.
func (r *runningProxy) bypass(t *testing.T, url string, key signature.Signer, n *node) *wireClient {
	c := r.connect(t, url, key)
	c.address = n.addr + ":9000"
	return c
}

func (c *wireClient) hangUp() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// wireResponse is a final response.
type wireResponse struct {
	status  int
	headers []string // the lines
	body    string
}

// request returns a request without a signature. Each header is "Name: value".
func (c *wireClient) request(method, target, body string, headers ...string) *http.Request {
	req, err := http.NewRequest(method, c.url+target, strings.NewReader(body))
	if err != nil {
		panic(err) // the test's own target is wrong
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Add(name, value)
	}
	return req
}

// send signs a request, and sends it.
func (c *wireClient) send(method, target, body string, headers ...string) (wireResponse, error) {
	req := c.request(method, target, body, headers...)
	c.key.Sign(req, time.Now())
	return c.do(req)
}

func (c *wireClient) do(req *http.Request) (wireResponse, error) {
	if c.conn == nil {
		conn, err := net.DialTimeout("tcp", c.address, testkit.Timeout)
		if err != nil {
			return wireResponse{}, err
		}
		c.conn = conn
		if req.URL.Scheme == "https" {
			c.conn = tls.Client(conn, &tls.Config{RootCAs: c.roots, ServerName: s3Domain})
		}
	}
	response, keeps, err := exchange(c.conn, req)
	if !keeps {
		c.hangUp()
	}
	return response, err
}

// exchange sends a request and reads its response. It also reports whether the connection can carry another.
func exchange(conn net.Conn, req *http.Request) (_ wireResponse, keeps bool, _ error) {
	var whole, received bytes.Buffer
	if err := cmp.Or(req.Write(&whole), conn.SetDeadline(time.Now().Add(testkit.Timeout))); err != nil {
		return wireResponse{}, false, err
	}
	next, heldBack := whole.Bytes(), []byte(nil)
	if req.Header.Get("Expect") != "" {
		end := bytes.Index(next, []byte("\r\n\r\n")) + 4
		next, heldBack = next[:end], next[end:]
	}
	reader := bufio.NewReader(io.TeeReader(conn, &received))
	for ; ; next, heldBack = heldBack, nil {
		if _, err := conn.Write(next); err != nil {
			return wireResponse{}, false, err
		}
		resp, err := http.ReadResponse(reader, req)
		if err != nil {
			return wireResponse{}, false, err
		}
		head, _, _ := strings.Cut(received.String(), "\r\n\r\n")
		received.Next(len(head) + 4)
		if resp.StatusCode != http.StatusContinue {
			body, err := io.ReadAll(resp.Body)
			return wireResponse{resp.StatusCode, strings.Split(head, "\r\n")[1:], string(body)}, err == nil && !resp.Close, err
		}
	}
}

// changesNothing compares the responses through a proxy with those of a node.
func (p proxy) changesNothing(t *testing.T, through, direct *wireClient) {
	got := tourOf(t, through, fmt.Sprintf("%.5s-proxy", p.command[0]))
	want := tourOf(t, direct, fmt.Sprintf("%.5s-plain", p.command[0]))
	for i, w := range want {
		g := got[i]
		if p.respells {
			w.headers = respelled(w.headers)
		}
		if g.status != w.status || g.body != w.body {
			t.Errorf("%s: %d %.600q through the proxy, and %d %.600q directly", w.request, g.status, g.body, w.status, w.body)
		} else if added, lost := missingIn(w.headers, g.headers), missingIn(g.headers, w.headers); len(added)+len(lost) > 0 {
			t.Errorf("%s: the proxy sends %.200q in place of %.200q", w.request, added, lost)
		}
	}
}

func respelled(headers []string) (lines []string) {
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ":")
		lines = append(lines, http.CanonicalHeaderKey(name)+":"+value)
	}
	return lines
}

// missingIn returns those of lines that others lacks, or has less often.
func missingIn(others, lines []string) []string {
	lines = slices.Clone(lines)
	for _, other := range others {
		if i := slices.Index(lines, other); i >= 0 {
			lines = slices.Delete(lines, i, i+1)
		}
	}
	return lines
}

// tour sends requests of all kinds for a bucket of its own, and records what clients can rely on.
type tour struct {
	t      *testing.T
	client *wireClient
	bucket string
	stops  []tourStop
}

type tourStop struct {
	request string
	wireResponse
}

var (
	// hopHeader matches the lines that describe one connection, or the program at its end.
	hopHeader = regexp.MustCompile(`(?i)^(connection|keep-alive|server|alt-svc):`)
	// datesAndIDs matches what differs between any two tours. The group stays.
	datesAndIDs = regexp.MustCompile(`\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT|\d{4}-\d\d-\d\dT[\d:.]+Z|((?i:request-id|version-id): |<(?:Request|Host|Upload|Version)Id>)[^<]*`)
)

// do records a response, which must have the status, and returns it as it came.
func (r *tour) do(status int, req *http.Request) wireResponse {
	r.t.Helper()
	response, err := r.client.do(req)
	stop := tourStop{fmt.Sprintf("request %d, %s %.100s", len(r.stops), req.Method, req.URL.RequestURI()), wireResponse{status: response.status}}
	if err != nil || response.status != status {
		r.t.Errorf("%s at %s: %d %.300s %v; want %d", stop.request, r.client.address, response.status, response.body, err, status)
	}
	blur := func(text string) string {
		return datesAndIDs.ReplaceAllString(strings.ReplaceAll(text, r.bucket, "BUCKET"), "$1*")
	}
	stop.body = blur(response.body)
	for _, header := range response.headers {
		if !hopHeader.MatchString(header) {
			stop.headers = append(stop.headers, blur(header))
		}
	}
	r.stops = append(r.stops, stop)
	return response
}

// request takes a line such as "GET /key?acl", whose target follows the bucket's path.
func (r *tour) request(line, body string, headers ...string) *http.Request {
	method, target, _ := strings.Cut(line, " ")
	return r.client.request(method, "/"+r.bucket+target, body, headers...)
}

func (r *tour) signed(status int, line, body string, headers ...string) wireResponse {
	r.t.Helper()
	req := r.request(line, body, headers...)
	r.client.key.Sign(req, time.Now())
	return r.do(status, req)
}

// configure sends a document with the digest that some operations demand.
func (r *tour) configure(status int, line, document string) {
	r.t.Helper()
	sum := md5.Sum([]byte(document))
	r.signed(status, line, document, "Content-MD5: "+base64.StdEncoding.EncodeToString(sum[:]))
}

// find returns the group of a pattern in the headers or the body, or "".
func (r wireResponse) find(pattern string) string {
	match := regexp.MustCompile("(?i)" + pattern).FindStringSubmatch(strings.Join(r.headers, "\n") + "\n" + r.body)
	if match == nil {
		return ""
	}
	return match[1]
}

func tourOf(t *testing.T, client *wireClient, bucket string) []tourStop {
	r := &tour{t: t, client: client, bucket: bucket}
	r.signed(200, "PUT", "", "X-Amz-Bucket-Object-Lock-Enabled: true")
	r.objects()
	r.errors()
	r.uploads()
	r.oddKeys()
	r.parts()
	r.browsers()
	r.versions()
	r.signed(200, "HEAD", "")
	r.signed(200, "GET ?list-type=2&delimiter=%2F&encoding-type=url", "")
	r.do(200, client.request("GET", "/_health", ""))
	r.do(405, client.request("DELETE", "/_health", ""))
	return r.stops
}

func (r *tour) objects() {
	r.configure(200, "PUT ?lifecycle", `<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter/><Expiration><Days>30</Days></Expiration>`+
		`<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>`)
	r.signed(200, "GET ?lifecycle", "")
	etag := r.signed(200, "PUT /page", strings.Repeat("<p>text</p>", 200), "Content-Type: text/html", "Cache-Control: max-age=60", "Content-Language: de",
		`Content-Disposition: inline; filename="ä.html"`, "Content-Encoding: br", "Expires: Wed, 01 Jan 2070 00:00:00 GMT", "X-Amz-Website-Redirect-Location: /other",
		"X-Amz-Tagging: a=b", "X-Amz-Meta-Color: Red", "X-Amz-Meta-a_b.c: two  spaces", "X-Amz-Meta-Twice: 1", "X-Amz-Meta-Twice: 2", "X-Amz-Meta-Town: Köln", "X-Amz-Meta-Empty: ",
	).find(`etag: (.*)`)
	for _, method := range []string{"GET", "HEAD"} {
		r.signed(200, method+" /page", "", "Accept-Encoding: gzip")
		r.signed(206, method+" /page", "", "Range: bytes=3-6")
		r.signed(206, method+" /page", "", "Range: bytes=-4", "If-Range: "+etag)
		r.signed(200, method+" /page", "", "Range: bytes=0-1,5-6")
		r.signed(416, method+" /page", "", "Range: bytes=9999-")
		r.signed(304, method+" /page", "", "If-None-Match: "+etag)
		r.signed(412, method+" /page", "", `If-Match: "other"`)
	}
	r.signed(200, "GET /page?response-content-type=text%2Fplain&response-content-disposition=attachment", "")
	r.signed(200, "GET /page?attributes", "", "X-Amz-Object-Attributes: ETag,ObjectSize")
	r.signed(200, "GET /page?tagging", "")
	r.signed(200, "PUT /copy", "", "X-Amz-Copy-Source: "+r.bucket+"/page")
	link := r.request("GET /copy", "")
	r.client.key.Presign(link, time.Now(), time.Hour)
	r.do(200, link)

	var many []string
	for i := range 250 {
		many = append(many, fmt.Sprintf("X-Amz-Meta-%d: v", i))
	}
	r.signed(200, "PUT /empty", "", many...)
	r.signed(200, "GET /empty", "")
	r.signed(204, "DELETE /empty", "")
}

func (r *tour) errors() {
	r.signed(404, "GET /missing", "")
	r.signed(404, "HEAD /missing", "")
	r.signed(404, "GET -missing", "")
	r.signed(404, "GET ?policy", "")
	r.signed(409, "DELETE", "")
	r.signed(412, "PUT /page", "again", "If-None-Match: *")
	r.signed(400, "PUT /damaged", "bytes", "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==")
	r.configure(400, "PUT ?cors", "<broken")
	r.signed(405, "PATCH /page", "")
	r.do(403, r.request("GET /page", ""))
}

func (r *tour) uploads() {
	for _, checksum := range []string{ // of "abc"
		"Crc32: NSRBwg==", "Crc32c: Nks/tw==", "Crc64nvme: BeXKuz/B+us=", "Sha1: qZk+NkcGgWq6PiVxeFDCbJzQ2J0=", "Sha256: ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=",
	} {
		r.signed(200, "PUT /summed", "abc", "X-Amz-Checksum-"+checksum)
		r.signed(200, "GET /summed", "", "X-Amz-Checksum-Mode: ENABLED")
	}

	// As Amazon's SDKs upload over TLS.
	chunked := r.request("PUT /chunked", "3\r\nabc\r\n0\r\nx-amz-checksum-crc32:NSRBwg==\r\n\r\n", "Content-Encoding: aws-chunked", "Expect: 100-continue",
		"X-Amz-Content-Sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER", "X-Amz-Trailer: x-amz-checksum-crc32", "X-Amz-Decoded-Content-Length: 3")
	chunked.ContentLength = -1
	r.client.key.Sign(chunked, time.Now())
	r.do(200, chunked)
	r.signed(200, "GET /chunked", "")

	r.signed(200, "PUT /expected", strings.Repeat("x", 100_000), "Expect: 100-continue")
	r.signed(200, "GET /expected", "")
	r.signed(200, "PUT /expected", "", "Expect: 100-continue")
	r.signed(404, "PUT -missing/expected", "bytes", "Expect: 100-continue")
	r.client.hangUp() // the body may be outstanding
}

func (r *tour) oddKeys() {
	for _, key := range []string{"a//b/../c", "/lead", "folder/", "a%20b+c%2B", "%25%3F%23;,=&", "%252F", "%C3%A4%F0%9F%8C%B1", "a%5Cb%22", "tab%09line%0A", strings.Repeat("%C3%A4", 512)} {
		r.signed(200, "PUT /"+key, key)
		r.signed(200, "GET /"+key, "")
	}
}

func (r *tour) parts() {
	upload := "/parts?uploadId=" + r.signed(200, "POST /parts?uploads", "", "X-Amz-Checksum-Algorithm: CRC32").find(`<UploadId>(.*)</UploadId>`)
	etag := r.signed(200, "PUT "+upload+"&partNumber=1", "abc", "X-Amz-Checksum-Crc32: NSRBwg==").find(`etag: (.*)`)
	r.signed(200, "GET "+upload, "")
	r.signed(200, "POST "+upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+
		"</ETag><ChecksumCRC32>NSRBwg==</ChecksumCRC32></Part></CompleteMultipartUpload>")
	r.signed(206, "GET /parts?partNumber=1", "")
	r.signed(204, "DELETE /aborted?uploadId="+r.signed(200, "POST /aborted?uploads", "").find(`<UploadId>(.*)</UploadId>`), "")
}

func (r *tour) browsers() {
	const origin = "Origin: https://app.example"
	r.do(403, r.request("OPTIONS /page", "", origin, "Access-Control-Request-Method: PUT"))
	r.configure(200, "PUT ?cors", `<CORSConfiguration><CORSRule><AllowedOrigin>https://app.example</AllowedOrigin><AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod>`+
		`<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>60</MaxAgeSeconds></CORSRule></CORSConfiguration>`)
	r.do(200, r.request("OPTIONS /page", "", origin, "Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: x-amz-date"))
	r.signed(200, "GET /page", "", origin)
	r.signed(404, "GET /missing", "", origin)

	r.configure(204, "PUT ?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::`+r.bucket+`/form"}]}`)
	const field = "--b\r\nContent-Disposition: form-data; name="
	r.do(204, r.request("POST", field+"key\r\n\r\nform\r\n"+field+"file; filename=f\r\n\r\nbytes\r\n--b--\r\n", "Content-Type: multipart/form-data; boundary=b"))
}

func (r *tour) versions() {
	version := "/locked?versionId=" + r.signed(200, "PUT /locked", "abc", "X-Amz-Checksum-Crc32: NSRBwg==", "X-Amz-Object-Lock-Legal-Hold: ON",
		"X-Amz-Object-Lock-Mode: GOVERNANCE", "X-Amz-Object-Lock-Retain-Until-Date: "+time.Now().UTC().Add(time.Hour).Format(time.RFC3339)).find(`version-id: (.*)`)
	r.signed(200, "GET "+version, "")
	r.signed(403, "DELETE "+version, "")
	marker := "/locked?versionId=" + r.signed(204, "DELETE /locked", "").find(`version-id: (.*)`)
	r.signed(404, "GET /locked", "")
	r.signed(405, "GET "+marker, "")
	r.signed(200, "GET ?versions&prefix=locked", "")
	r.configure(200, "POST ?delete", "<Delete><Quiet>true</Quiet><Object><Key>copy</Key></Object></Delete>")
}
