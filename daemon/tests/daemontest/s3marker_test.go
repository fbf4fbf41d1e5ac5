package daemontest_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"image"
	"image/png"
	"io"
	"io/fs"
	"maps"
	"mime/multipart"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

const (
	marker       = "Zq7wK2mXv9RtB4nL"
	markedSecret = "hY3cJ8pGd5sF1uWe6aN0oVi"
)

// markerLab looks for the marker and the secret in all that clusters and their backup have stored.
type markerLab struct {
	*s3BackupHost
	found map[string]bool // what was found in which kind of file, as in "marker in .dat"
}

func markerSettings(i int, c *config.Config) {
	s3BackupSettings(i, c)
	twoCopies(i, c)
	c.Master.VolumeSizeLimit, c.Log.Level = 6*config.MiB, "debug"
	c.S3.AuditLog = filepath.Join(filepath.Dir(c.Data), "audit.json")
}

// spellings returns a text as it is, in hexadecimal, and as base64 has it at each of the three offsets.
func spellings(text string) [][]byte {
	all := [][]byte{[]byte(text), hex.AppendEncode(nil, []byte(text))}
	for skip := range 3 {
		rest := text[skip:]
		all = append(all, base64.StdEncoding.AppendEncode(nil, []byte(rest[:len(rest)/3*3])))
	}
	return all
}

var shardName = regexp.MustCompile(`^\.ec\d\d$`)

func (l *markerLab) search(name string, data []byte) {
	if plain, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
		data, _ = io.ReadAll(plain)
	}
	kind := shardName.ReplaceAllString(cmp.Or(filepath.Ext(name), filepath.Base(name)), ".ec")
	for what, text := range map[string]string{"marker": marker, "secret": markedSecret} {
		if slices.ContainsFunc(spellings(text), func(s []byte) bool { return bytes.Contains(data, s) }) {
			l.found[what+" in "+kind] = true
		}
	}
}

// searchNodes searches the files and logs of the nodes, during a restart. Pebble compresses its tables, so
// it also searches the rows.
func (l *markerLab) searchNodes() {
	defer l.c.Expect(warnings.Stopped...)()
	for _, n := range l.c.Nodes {
		n.Stop()
	}
	l.searchFiles()
	for _, n := range l.c.Nodes {
		n.Start()
	}
	l.c.AwaitReady()
	l.c.AwaitMetadata()
	l.c.AwaitWhole()
	for _, n := range l.c.Nodes {
		rows, err := n.MetadataRows()
		if err != nil {
			l.t.Fatal(err)
		}
		l.search(".rows", rows)
	}
}

func (l *markerLab) searchFiles() {
	for _, n := range l.c.Nodes {
		l.search("node.log", []byte(n.Log()))
		err := filepath.WalkDir(filepath.Dir(n.Config.Data), func(path string, d fs.DirEntry, err error) error {
			var data []byte
			if err == nil && d.Type().IsRegular() {
				data, err = os.ReadFile(path)
			}
			l.search(path, data)
			if errors.Is(err, fs.ErrNotExist) { // the node runs, and has removed it
				return nil
			}
			return err
		})
		if err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *markerLab) wantNothing() {
	l.t.Helper()
	if len(l.found) > 0 {
		l.t.Errorf("found %q", slices.Sorted(maps.Keys(l.found)))
	}
}

// load stores the marker by every way into the store, with a key that has the secret.
func (l *markerLab) load() {
	l.key = signature.Signer{AccessKey: "AKMARKED", Secret: markedSecret}
	l.do(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "marked", AccessKey: l.key.AccessKey, Secret: markedSecret, MayCreate: true}}})
	l.s3("PUT", "/photos", "", "X-Amz-Acl", "public-read-write")
	l.s3("PUT", "/photos/replaced", marker)
	l.s3("PUT", "/photos/replaced", "by "+marker)
	l.update("photos", metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)})
	l.putVersions("/photos/versions", marker, "", "newest "+marker)
	l.putInParts("/photos/parts", strings.Repeat(marker, metadata.MinPartSize/len(marker)), marker)
	l.s3("PUT", "/photos/large", strings.Repeat(marker, 2<<20/len(marker)+1))
	l.s3("PUT", "/photos/copy", "", "X-Amz-Copy-Source", "/photos/versions")
	l.s3("PUT", "/photos/open?partNumber=1&uploadId="+l.beginUpload("/photos/open"), "", "X-Amz-Copy-Source", "/photos/large", "X-Amz-Copy-Source-Range", "bytes=3-99")

	var form, picture bytes.Buffer
	fields := multipart.NewWriter(&form)
	fields.WriteField("key", "form")
	file, _ := fields.CreateFormFile("file", "form.txt")
	io.WriteString(file, marker)
	fields.Close()
	if r, err := l.c.HTTP.Post("http://"+l.node().Self.S3HTTP+"/photos", fields.FormDataContentType(), &form); err != nil || r.Body.Close() != nil {
		l.t.Fatal(err)
	}
	l.wantObject("/photos/form", marker)

	png.Encode(&picture, image.NewGray(image.Rect(0, 0, 64, 64)))
	l.s3("PUT", "/photos/picture.png", picture.String()+marker)
	if _, small := l.s3("GET", "/photos/picture.png?width=8", ""); strings.Contains(small, marker) {
		l.t.Error("the picture was not resized")
	}
}

// shard compacts the volumes, and turns the largest into shards.
func (l *markerLab) shard() {
	l.awaitNoGarbage()
	l.admin(0, "compact")
	id := l.blobsOf("photos", "parts")[0][0].ID.Volume
	l.c.OrderShards(id)
	l.c.Await("the volume is only in shards", func() error {
		if i := slices.IndexFunc(l.c.Nodes, func(n *daemontest.Node) bool { return copyOf(n, id) != "" }); i >= 0 {
			return fmt.Errorf("node %d has a whole copy", i+1)
		}
		return nil
	})
}

func (l *markerLab) awaitNoGarbage() {
	l.c.Await("the garbage is collected", func() error {
		if s := l.summary(); s.Garbage > 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// runMarkerLab loads a store, shards it, makes a backup, and searches all.
func runMarkerLab(t *testing.T, keys ...daemontest.EncryptionKey) *markerLab {
	l := &markerLab{&s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 3, markerSettings))}, map[string]bool{}}
	l.c.AwaitMetadata()
	if len(keys) > 0 {
		l.c.Encrypt(keys...)
	}
	l.load()
	l.searchFiles()
	l.shard()
	l.backUp()
	for name, data := range l.disk.Files() {
		l.search(name, data)
	}
	l.searchNodes()
	return l
}

func TestNoFileOfAnEncryptedStoreHasItsBytesOrSecrets(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := runMarkerLab(t, daemontest.KeyA)
		l.wantNothing()
		l.rebuild(s3BackupSettings)
		l.c.Encrypt(daemontest.KeyB)
		l.restore(0, keyFile(t, daemontest.KeyA))
		l.wantObject("/photos/copy", "newest "+marker)
		l.searchNodes()
		l.wantNothing()
	})
}

// This is the control of the test above. Only a new secret helps against one that the masters once had plain.
func TestAPlainStoreShowsItsBytesUntilItIsResealedAndCompacted(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		l := runMarkerLab(t)
		for _, place := range []string{"marker in .dat", "marker in .ec", "marker in .seg", "secret in journal", "secret in .gz", "secret in .rows"} {
			if !l.found[place] {
				t.Errorf("no %s; found %v", place, l.found)
			}
		}
		clear(l.found)
		l.c.Encrypt(daemontest.KeyA)
		l.admin(0, "encryption reseal")
		l.awaitOnlyKey(daemontest.KeyA)
		l.admin(0, "compact")
		l.searchNodes()
		delete(l.found, "secret in journal") // the log of the metadata
		delete(l.found, "secret in .db")
		delete(l.found, "secret in .sst")
		l.wantNothing()
	})
}
