//go:build e2e

package e2e

import (
	"archive/tar"
	"bytes"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"hash/crc32"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The buckets and folders over which objects and policies are spread.
var (
	messyBuckets = []string{"plain", "history", "vault", "site", "office"}
	messyFolders = []string{"ann", "bob", "pub"}
)

func (m *messyMove) pick(choices ...string) string { return choices[m.random.IntN(len(choices))] }

func (m *messyMove) content(size int) string {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(m.random.Uint32())
	}
	return string(b)
}

func crc32Of(content string) string {
	sum := crc32.NewIEEE()
	sum.Write([]byte(content))
	return base64.StdEncoding.EncodeToString(sum.Sum(nil))
}

func policyWith(statements ...string) string {
	return `{"Version": "2012-10-17", "Statement": [` + strings.ReplaceAll(strings.Join(statements, ","), "@", "arn:aws:s3:::") + "]}"
}

func (m *messyMove) fillBuckets() {
	for _, name := range []string{"plain", "history", "site", "office", "jobs", "logs"} {
		m.change("PUT", "/"+name, "")
	}
	m.change("PUT", "/vault", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	m.put("/history/ann/0", "before versioning")
	m.change("PUT", "/history?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	const reads = `"Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"], "Resource": `
	m.change("PUT", "/site?policy", policyWith(`{"Effect": "Allow", `+reads+`["@site/pub/*"]}`))
	m.change("PUT", "/office?policy", policyWith(`{"Effect": "Allow", `+reads+`["@office/*"], "Condition": {"IpAddress": {"aws:SourceIp": ["127.0.0.0/8"]}}}`))

	for _, folder := range messyFolders {
		m.put("/plain/"+folder+"/", "")
	}
	for range 200 {
		m.addSmallObject()
	}
	for _, mode := range []string{"COMPLIANCE", "GOVERNANCE"} {
		m.put("/vault/ann/"+mode, mode, "X-Amz-Object-Lock-Mode", mode, "X-Amz-Object-Lock-Retain-Until-Date", "2090-01-01T00:00:00Z")
	}
	m.putInParts(m.anyFolder()+"empty-end", 1, 5<<20, 0)
	m.putInParts(m.anyFolder()+"gaps", 3, 5<<20+m.random.IntN(1<<20), 1+m.random.IntN(1000))
	m.putInParts("/plain/ann/large", 1, 5<<20+m.random.IntN(1<<20), 1<<20)
	m.put(m.anyFolder()+"renamed", "", "X-Amz-Copy-Source", "/plain/ann/large") // it keeps the checksum of the parts
	m.put("/plain/p", "it hides the keys below p/")
	m.put("/"+hiddenKey, "hidden")
	m.put("/jobs/waiting", "a job")
}

const hiddenKey = "plain/p/q/1"

func (m *messyMove) anyFolder() string {
	return "/" + m.pick(messyBuckets...) + "/" + m.pick(messyFolders...) + "/"
}

func (m *messyMove) put(path, content string, header ...string) {
	m.change("PUT", path, content, header...)
	m.paths = append(m.paths, path)
}

// addSmallObject draws from few names, so that it also overwrites objects, and writes on top of delete markers.
func (m *messyMove) addSmallObject() {
	path := m.anyFolder() + strings.ReplaceAll(url.QueryEscape(m.pick("0", "1", "2", "a +&=%41?#", "ü日本")), "+", "%20")
	content := m.content(m.random.IntN(3000))
	switch m.random.IntN(7) {
	case 0:
		m.put(path, content)
		m.change("DELETE", path, "")
	case 1:
		m.put(withSlash(path), content)
	case 2:
		m.put(path, content, "X-Amz-Tagging", "scan=clean", "X-Amz-Meta-By", "me")
	case 3:
		m.put(path, content, "X-Amz-Acl", "public-read")
	case 4:
		m.put(path, content, "X-Amz-Checksum-Crc32", crc32Of(content))
	default:
		m.put(path, content, "Content-Type", "image/png", "Cache-Control", "max-age=5", "Content-Disposition", `attachment; filename="a b"`)
	}
}

// withSlash puts a slash before the key.
func withSlash(path string) string { return "/" + strings.Replace(path[1:], "/", "//", 1) }

// putInParts uploads parts with checksums. Their numbers are multiples of step.
func (m *messyMove) putInParts(path string, step int, sizes ...int) {
	id := uploadIDOf(m.change("POST", path+"?uploads", "", "X-Amz-Checksum-Algorithm", "CRC32").Body)
	var parts strings.Builder
	for i, size := range sizes {
		number, content := (i+1)*step, m.content(size)
		r := m.change("PUT", fmt.Sprintf("%s?partNumber=%d&uploadId=%s", path, number, id), content, "X-Amz-Checksum-Crc32", crc32Of(content))
		fmt.Fprintf(&parts, "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag><ChecksumCRC32>%s</ChecksumCRC32></Part>", number, r.Header.Get("ETag"), crc32Of(content))
	}
	m.change("POST", path+"?uploadId="+id, "<CompleteMultipartUpload>"+parts.String()+"</CompleteMultipartUpload>")
	m.paths = append(m.paths, path)
}

func uploadIDOf(answer []byte) string {
	var upload struct {
		ID string `xml:"UploadId"`
	}
	_ = xml.Unmarshal(answer, &upload) // without an id, the next request fails
	return upload.ID
}

// putDamaged writes an object, and cuts its file at MinIO short.
func (m *messyMove) putDamaged(path string) {
	m.put(path, m.content(300_000))
	if err := os.Truncate(must(filepath.Glob(m.data + path + "/*/part.1"))(m.T)[0], 100); err != nil {
		m.Fatal(err)
	}
}

// hideBehindExpired puts objects behind so many expired ones that MinIO ends its listing before them.
func (m *messyMove) hideBehindExpired() {
	for batch := range 30 {
		var packed bytes.Buffer
		archive := tar.NewWriter(&packed) // MinIO unpacks it, and keeps the times
		for i := range 300 {
			archive.WriteHeader(&tar.Header{Name: fmt.Sprintf("old/%d-%d", batch, i), Size: 1, ModTime: time.Now().AddDate(0, 0, -90)})
			archive.Write([]byte("x"))
		}
		archive.Close()
		m.change("PUT", "/logs/old.tar", packed.String(), "X-Amz-Meta-Snowball-Auto-Extract", "true")
	}
	m.put("/logs/config", "before them")
	for i := range 20 {
		m.put(fmt.Sprintf("/logs/uploads/%d", i), m.content(10))
	}
	m.change("PUT", "/logs?lifecycle", "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status>"+
		"<Filter><Prefix>old/</Prefix></Filter><Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>")
}

func (m *messyMove) randomPolicy() string {
	statements := []string{`{"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": ["@` + m.pick(messyBuckets...) + `/*"]}`}
	for range 1 + m.random.IntN(4) {
		bucket, folder := m.pick(messyBuckets...), m.pick(messyFolders...)
		effect, actions := m.pick("Allow", "Allow", "Deny"), m.pick(`"s3:*"`, `"s3:GetObject"`, `"s3:PutObject"`, `"s3:DeleteObject"`)
		if effect == "Deny" && actions == `"s3:GetObject"` { // alone it is a loss, so the finish would exit with 1
			actions = `"s3:GetObject*", "s3:PutObject"`
		}
		statements = append(statements, fmt.Sprintf(`{"Effect": %q, "Action": [%s], "Resource": ["@%s"]}`, effect, actions,
			m.pick("*", bucket+"/*", bucket+"/"+folder+"/*", bucket+"/${aws:username}/*", "plain/"+folder)))
	}
	// MinIO lets each writer set a legal hold, so without this the writers would lose a right.
	return policyWith(append(statements, `{"Effect": "Allow", "Action": ["s3:PutObjectLegalHold"], "Resource": ["@*"]}`)...)
}

func (m *messyMove) addUser(name, policy string, builtIn ...string) {
	m.mc("user add old %s made-up-%[1]s", name)
	m.mc("policy create old %s %s", name, tempFile(m.T, policy))
	m.mc("policy attach old %s %s --user %[1]s", name, strings.Join(builtIn, " "))
	m.callers = append(m.callers, madeUpKey(name))
}

func (m *messyMove) addAccount(user, name, flags string) {
	m.mc("user svcacct add old %s --access-key %s --secret-key made-up-%[2]s %s", user, name, flags)
	m.callers = append(m.callers, madeUpKey(name))
}

func (m *messyMove) addUsers() {
	m.addUser("ann", policyWith(`{"Effect": "Deny", "Action": ["s3:*"], "Resource": ["@plain/bob"]}`), "readwrite")
	for _, name := range []string{"bob", "carol", "dave", "leaver", "rotated"} {
		m.addUser(name, m.randomPolicy(), m.pick("", "", "readonly", "readwrite"))
	}
	m.mc("group add old staff %s", m.pick("bob", "carol"))
	m.mc("policy attach old dave --group staff")
	m.addAccount("bob", "inheriting", "")
	m.addAccount("ann", "leaked", "")
	m.addAccount("ann", "narrowed", "")
	m.addAccount("carol", "expiring", "--expiry "+time.Now().AddDate(0, 6, 0).Format(time.DateOnly))
	m.addAccount(bucketKey.AccessKey, "of-root", "")
}

// changeUsers does what admins do during a long copy.
func (m *messyMove) changeUsers() {
	m.mc("user remove old leaver")
	m.mc("user svcacct remove old leaked")
	m.mc("user disable old dave")
	m.mc("policy create old bob %s", tempFile(m.T, m.randomPolicy()))
	m.mc("user svcacct edit old narrowed --policy %s", tempFile(m.T, m.randomPolicy()))
	m.addUser("newcomer", m.randomPolicy())
	rotated := madeUpKey("rotated")
	rotated.Secret += "-anew"
	m.mc("user add old rotated %s", rotated.Secret)
	m.callers = append(m.callers, rotated)
}
