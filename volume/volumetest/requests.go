package volumetest

import (
	"bytes"
	"compress/gzip"
	"strings"
)

// MalformedRequests are the Malformed cases for volumehttp. They assume only volume 1, with
// the file 1,01deadbeef, and a limit of 1000 bytes per file.
var MalformedRequests = []Malformed{
	{Status: 400, Text: "file id", Requests: []string{"PUT /1 | x", "PUT /1x | x", "DELETE /12", "POST /1.jpg | x", "PUT /1;01deadbeef | x"}},
	{Status: 400, Text: "volume id", Requests: []string{"PUT /0,01deadbeef | x", "PUT /00,01deadbeef | x", "PUT /4294967296,01deadbeef | x", "PUT /99999999999999999999,01deadbeef | x",
		"PUT /1a,01deadbeef | x", "PUT /1 1,01deadbeef | x", "DELETE /0,01deadbeef", "DELETE /4294967297,01deadbeef", "PUT /0x1,01deadbeef | x", "PUT /1.0,01deadbeef | x",
		"PUT /0/01deadbeef | x", "DELETE /1a/01deadbeef", "PUT /1,/01deadbeef | x", "PUT /1é,01deadbeef | x"}},
	{Status: 400, Text: "Invalid fid", Requests: []string{"PUT /1, | x", "PUT /1,1 | x", "PUT /1,deadbeef | x", "DELETE /1,deadbeef", "PUT /1,.jpg | x", "PUT /1,_1 | x", "PUT /1/deadbeef | x",
		"PUT /1,01deadbeef_x | x", "PUT /1,01deadbeef_-1 | x", "PUT /1,01deadbeef_1.5.jpg | x", "PUT /1,01deadbeef_0x1 | x",
		"DELETE /1,01deadbeef_99999999999999999999", "PUT /1,ffffffffffffffffdeadbeef_1 | x", "PUT /1,01deadbeef_+1 | x"}},
	{Status: 400, Text: "KeyHash is too long", Requests: []string{"PUT /1,00000000000000000deadbeef | x", "DELETE /1,00000000000000000deadbeef", "PUT /1/00000000000000000deadbeef/n.txt | x"}},
	{Status: 400, Text: "is not hex", Requests: []string{"PUT /1,0gdeadbeef | x", "PUT /1,01deadbeeg | x", "DELETE /1,0-1deadbeef", "PUT /1,0x01deadbeef | x", "PUT /1,01deadbee  | x", "PUT /1,01%00deadbeef | x",
		"PUT /1,01déadbeef | x", "DELETE /1/zzdeadbeef"}},
	{Status: 400, Text: "no such path", Requests: []string{"PUT /x | x", "PUT / | x", "POST /submit | x", "DELETE /status/1", "PUT /1/2/3/4 | x", "DELETE //1,01deadbeef", "PUT /-1,01deadbeef | x",
		"PUT /,01deadbeef | x", "DELETE /admin/scrub", "PUT /1/01deadbeef/a/b | x", "POST /stats/disk | x", "PUT /é | x"}},
	{Status: 400, Text: "file ids to delete", Requests: []string{"POST /delete", "POST /delete | fid=1,01deadbeef", "DELETE /delete?id=1,01deadbeef", "POST /delete?fid=1,01deadbeef" + strings.Repeat("&fid=1,01deadbeef", 1000)}},
	{Status: 400, Text: "fid \\\"", Requests: []string{"POST /delete?fid=", "POST /delete?fid=x", "POST /delete?fid=1,01deadbeef&fid=1", "DELETE /delete?fid=1/01deadbeef", "POST /delete | fid=1,zz | Content-Type: application/x-www-form-urlencoded"}},
	{Status: 400, Text: "invalid URL escape", Requests: []string{"POST /delete?fid=%zz", "POST /delete | fid=%zz | Content-Type: application/x-www-form-urlencoded"}},
	{Status: 413, Text: "the form exceeds", Requests: []string{"POST /delete | fid=1,01deadbeef&x=" + strings.Repeat("y", 65<<10) + " | Content-Type: application/x-www-form-urlencoded"}},
	{Status: 400, Text: "unsupported method", Requests: []string{"PATCH /1,01deadbeef | x", "BREW /1,01deadbeef", "LINK /x", "PROPFIND /1,01deadbeef", "get /1,01deadbeef", "TRACE /1,01deadbeef"}},
	{Status: 400, Text: "query", Requests: []string{"PUT /1,02deadbeef?a=%zz | x", "PUT /1,02deadbeef?% | x", "PUT /1,02deadbeef?a;b | x", "DELETE /1,01deadbeef?%%", "PUT /1,02deadbeef?ttl=5m;ts=3 | x"}},
	{Status: 400, Text: "ttl", Requests: []string{"PUT /1,02deadbeef?ttl=x | x", "PUT /1,02deadbeef?ttl=-5m | x", "PUT /1,02deadbeef?ttl=5s | x", "PUT /1,02deadbeef?ttl=m | x", "PUT /1,02deadbeef?ttl=256y | x",
		"PUT /1,02deadbeef?ttl=5mm | x", "PUT /1,02deadbeef?ttl=1.5h | x", "PUT /1,02deadbeef?ttl=99999999999999999999 | x", "PUT /1,02deadbeef?ttl=%00 | x"}},
	{Status: 400, Text: "isn't multipart/form-data", Requests: []string{"POST /1,02deadbeef | x | Content-Type: form-data", "POST /1,02deadbeef | x | Content-Type: form-data;;;=",
		"POST /1,02deadbeef | x | Content-Type: text/form-data; boundary=b", "POST /1,02deadbeef | x | Content-Type: multipart/form-data; boundary", "POST /1,02deadbeef | x | Content-Type: multipart/form-data; boundary="}},
	{Status: 400, Text: "no multipart boundary", Requests: []string{"POST /1,02deadbeef | x | Content-Type: multipart/form-data",
		`POST /1,02deadbeef | x | Content-Type: multipart/form-data; boundary=""`}},
	{Status: 400, Text: "EOF", Requests: []string{form(""), form("x"), form("--c\r\n\r\nx\r\n--c--"), form("--b\r\nContent-Disposition: form-data; filename=a\r\n\r\nx")}},
	{Status: 400, Text: "no file in the form", Requests: []string{form("--b\r\n"), form("--b--"), form("--b\r\nContent-Disposition: form-data"), form("--b" + part("", "") + "\r\n--b--"),
		form("--b\r\nContent-Disposition: form-data; name=a\r\n\r\nfield\r\n--b" + part("", "") + "\r\n--b--")}},
	{Status: 400, Text: "one file per request", Requests: []string{form("--b" + part("a", "1") + "\r\n--b" + part("b", "2") + "\r\n--b--"), form("--b" + part("a", "") + "\r\n--b" + part("", "2") + "\r\n--b--"),
		"PUT" + strings.TrimPrefix(form("--b"+part("a", "1")+"\r\n--b"+part("b", "")), "POST")}},
	{Status: 400, Text: "partial uploads are not supported", Requests: []string{"PUT /1,02deadbeef | x | Content-Range: bytes 0-0/5", form("--b"+part("a", "1")+"\r\n--b--") + " | Content-Range: bytes 0-0/5"}},
	{Status: 400, Text: "malformed MIME header", Requests: []string{form("--b\r\nno colon\r\n\r\nx\r\n--b--"), form("--b\r\n: x\r\n\r\nx\r\n--b--")}},
	{Status: 400, Text: "bad request", Requests: []string{form("--b\r\n" + strings.Repeat("X: y\r\n", 20_000) + "\r\nx\r\n--b--"), "POST /1,02deadbeef | x | Content-Type: multipart/form-data; boundary=" + strings.Repeat("b", 100),
		form(strings.Repeat("--b\r\nContent-Disposition: form-data; name=a\r\n\r\n\r\n", 1100))}},
	{Status: 400, Text: "Content-MD5", Requests: []string{"PUT /1,02deadbeef | x | Content-MD5: x", "PUT /1,02deadbeef | x | Content-MD5: AAAA", "PUT /1,02deadbeef | x | Content-MD5: d41d8cd98f00b204e9800998ecf8427e",
		"PUT /1,02deadbeef | x | Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==", form("--b\r\nContent-Disposition: form-data; filename=a\r\nContent-MD5: !\r\n\r\nx\r\n--b--")}},
	{Status: 400, Text: "Content-Digest", Requests: []string{"PUT /1,02deadbeef | x | Content-Digest: sha-256", "PUT /1,02deadbeef | x | Content-Digest: sha-256=x", "PUT /1,02deadbeef | x | Content-Digest: sha-256=:x:",
		"PUT /1,02deadbeef | x | Content-Digest: sha-512=:AAAA:", "PUT /1,02deadbeef | x | Content-Digest: sha-256=:" + strings.Repeat("A", 43) + "=:", "PUT /1,02deadbeef | x | Content-Digest: md5=:AA==:, sha-256=::"}},
	{Status: 400, Text: "Repr-Digest", Requests: []string{"PUT /1,02deadbeef | x | Repr-Digest: sha-256", "PUT /1,02deadbeef | x | Repr-Digest: sha-512=:" + strings.Repeat("A", 86) + "==:"}},
	{Status: 400, Text: "chunk manifest", Requests: []string{"PUT /1,02deadbeef?cm=true | x", "PUT /1,02deadbeef?cm=1 | []", "PUT /1,02deadbeef?cm=t | ", `PUT /1,02deadbeef?cm=true | {"chunks":[{}]}`,
		`PUT /1,02deadbeef?cm=true | {"chunks":[{"fid":"1,01deadbeef","offset":5,"size":1}]}`, `PUT /1,02deadbeef?cm=true | {"chunks":[{"fid":"1,01deadbeef","size":-1}]}`,
		`PUT /1,02deadbeef?cm=true | {"chunks":[{"fid":"x","size":1}]}`, `PUT /1,02deadbeef?cm=true | {"chunks":{}}`, `PUT /1,02deadbeef?cm=true | {"size":1e400}`,
		`PUT /1,02deadbeef?cm=true | {"chunks":[{"fid":"1,01deadbeef","size":1.5}]}`, `PUT /1,02deadbeef?cm=true | {"chunks":[{"fid":7}]}`}},
	{Status: 400, Text: "the name in the path", Requests: []string{"PUT /1/02deadbeef/" + strings.Repeat("n", 256) + " | x", "DELETE /1/01deadbeef/" + strings.Repeat("n", 5000)}},
	{Status: 400, Text: "Cookie does not match", Requests: []string{"DELETE /1,01deadbeee", "DELETE /1/01deadbee0", "DELETE /1,0100000000"}},
	{Status: 409, Text: "already exists", Requests: []string{"PUT /1,01deadbeef?create=true | other"}},
	{Status: 413, Text: "over the limited 1000 bytes", Requests: []string{"PUT /1,02deadbeef | " + strings.Repeat("x", 1001), form("--b\r\nContent-Disposition: form-data; filename=a\r\n\r\n" + strings.Repeat("x", 1001) + "\r\n--b--"),
		"POST /1,02deadbeef | " + strings.Repeat("x", 1001) + " | Content-Type: a/b"}},
	{Status: 413, Text: "when decompressed", Requests: []string{"PUT /1,02deadbeef | " + Gzipped(strings.Repeat("x", 5000)) + " | Content-Encoding: gzip"}},
	{Status: 500, Text: "volume not found", Requests: []string{"PUT /2,01deadbeef | x", "POST /4294967295,01deadbeef | x | Content-Type: a/b"}},
	{Status: 500, Text: "cookie", Requests: []string{"PUT /1,01deadbeee | x", "PUT /1/0100000000/n | x"}},
	{Status: 416, Text: "invalid range", Requests: []string{"GET /1,01deadbeef || Range: bytes=7-", "GET /1,01deadbeef || Range: bytes=5-2", "GET /1,01deadbeef || Range: bytes=a-b", "GET /1,01deadbeef || Range: bytes=1",
		"GET /1,01deadbeef || Range: bytes=-0", "GET /1,01deadbeef || Range: bytes=--1", "GET /1,01deadbeef || Range: bytes=1-2-3", "GET /1,01deadbeef || Range: bytes=0-1,x",
		"GET /1,01deadbeef || Range: bytes=99999999999999999999-", "GET /1,01deadbeef || Range: bytes=0x1-2", "GET /1,01deadbeef || Range: bytes=1 -2", "GET /1,01deadbeef || Range: bytes=+1-2"}},
	{Status: 400, Text: "", Requests: []string{"GET /x", "HEAD /x", "GET /", "GET /1", "GET /1,zz", "GET /0,01deadbeef", "GET /1,01deadbeef_x", "GET /1,01deadbeef?%zz", "GET /4294967297,01deadbeef", "GET /delete?fid=1,01deadbeef", "GET /ui", "GET /1/2/3/4", "GET /../1"}},
	{Status: 404, Text: "", Requests: []string{"GET /1,03deadbeef", "GET /1,01deadbeee", "GET /2,01deadbeef", "HEAD /1,01deadbeee", "GET /1/01deadbeee/x.jpg?width=3", "GET /1,03deadbeef?readDeleted=true"}},
	{Status: 404, Text: "", Requests: []string{"DELETE /1,03deadbeef", "DELETE /2,01deadbeef"}},
}

func part(name, content string) string {
	return "\r\nContent-Disposition: form-data; name=f; filename=\"" + name + "\"\r\n\r\n" + content
}

func form(body string) string {
	return "POST /1,02deadbeef | " + body + " | Content-Type: multipart/form-data; boundary=b"
}

// OddRequests seed the fuzzing of requests, in the form of Malformed.
var OddRequests = []string{
	`GET /1,01deadbeef.jpg?dl=1&response-expires=x || Range: bytes=1-2,4- | If-None-Match: "a", W/"b"`,
	"HEAD /1/01deadbeef/n.txt || If-None-Match: *",
	"DELETE /1,01deadbeef_1?ts=5",
	"PUT /1/01deadbeef/n.txt?ttl=5m&cm=1&ts=x&create=true",
	"POST /1,01deadbeef_?ttl=x",
	"OPTIONS //?%",
	"GET /1,01deadbeef || Range: bytes=0-4",
	"GET /1,01deadbeef?width=10&height=4&mode=fill || Range: bytes=-3 | Accept-Encoding: gzip",
	"GET /1,01deadbeef?cm=false || Accept-Encoding: gzip;q=0",
	"GET /1,01deadbeef?crop_x1=1&crop_y1=1&crop_x2=9&crop_y2=9&mode=fit&width=3",
	"GET /1,01deadbeef?dl=1&response-content-type=a/b&response-content-encoding=x || Range: bytes=5- | Accept-Encoding: *",
	"GET /1,01deadbeef?readDeleted=true&proxied=true || Range: bytes=1-1,3-4",
	"GET /1,01deadbeef?%zz || Range: bytes=a",
	"GET /1,01deadbeef?width=-1&height=999999999999&a;b || Range: lines=1-2",
	"GET /1,01deadbeef?response-expires=%0d%0aX:%20y || Range: bytes=99999999999999999999- | Accept-Encoding: identity",
	"GET /1,01deadbeef?jwt=a.b.c || Range: bytes=4-2 | Accept-Encoding: gzip, br",
}

// Gzipped compresses s.
func Gzipped(s string) string {
	var b bytes.Buffer
	zw := gzip.NewWriter(&b)
	_, _ = zw.Write([]byte(s)) // into memory
	_ = zw.Close()
	return b.String()
}
