package mirror_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
)

const redirectHeader = "X-Amz-Website-Redirect-Location"

func (l *lab) at(provider string) { l.proxy.Server = buckettest.Providers[provider](l.there) }

// countUploads counts the bytes of objects that are offered to the server from now on. It gives a fault to completions.
func (l *lab) countUploads(completion buckettest.Fault) *atomic.Int64 {
	var count atomic.Int64
	l.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
		if r.Method == http.MethodPut && !r.URL.Query().Has("tagging") && !strings.Contains(r.URL.Path, "weedd-test") {
			count.Add(r.ContentLength)
		}
		if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") {
			return completion
		}
		return nil
	})
	return &count
}

// leadFor runs a new courier for some time.
func (l *lab) leadFor(d time.Duration) {
	defer l.lead()()
	time.Sleep(d)
}

func (l *lab) wantBytes(keys ...string) {
	l.Helper()
	for _, key := range keys {
		if !bytes.Equal(l.there.send("GET", key, "", "").Body.Bytes(), l.here.send("GET", key, "", "").Body.Bytes()) {
			l.Errorf("%s has other bytes at the target", key)
		}
	}
}

// numbered returns bytes that differ in each place.
func numbered(size int) string {
	var b strings.Builder
	for i := 0; b.Len() < size; i++ {
		fmt.Fprintf(&b, "%999d\n", i)
	}
	return b.String()[:size]
}

func TestEachProviderGetsEachObjectOnce(t *testing.T) {
	const untagged = "tagged:untagged tagged later:untagged uneven:untagged"
	notKept := map[string]string{
		"Backblaze B2":         untagged,
		"Cloudflare R2":        "moved:trimmed " + untagged,
		"Google Cloud Storage": "dated:trimmed moved:trimmed " + untagged,
		"Hetzner":              "moved:trimmed",
	}
	for provider := range buckettest.Providers {
		t.Run(provider, func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.at(provider)
				l.target.Deletes = true
				l.here.put("before", "x")
				l.add()
				l.here.put("a b+ü/", "")
				l.here.put("deleted", "x")
				l.here.put("tagged later", "x")
				l.here.put("tagged", "x", "X-Amz-Tagging", "scan=clean")
				l.here.put("packed", "x", "Content-Encoding", "gzip")
				l.here.put("dated", "x", "Expires", "Wed, 01 Jan 2031 00:00:00 GMT", "Cache-Control", "no-cache", "X-Amz-Meta-Name", "Zoë")
				l.here.put("moved", "x", redirectHeader, "/there")
				if testing.Short() { // TestUnevenPartsAreCutAnewAndStillChecked has large parts
					l.here.putParts("uneven", "x")
				} else {
					l.here.putParts("uneven", numbered(metadata.MinPartSize), numbered(metadata.MinPartSize+1))
				}
				l.leadFor(5 * time.Minute)
				l.wantBytes("before", "a b+ü/", "deleted", "tagged", "packed", "dated", "moved", "uneven")

				sent := l.countUploads(nil)
				l.here.tag("tagged later", "x")
				l.here.send("DELETE", "deleted", "", "")
				l.here.do(metadata.Command{SteerTarget: &metadata.SteerTarget{Target: l.target.Ref(), Compare: true}})
				l.leadFor(5 * time.Minute)
				if f := l.stored().Feed; f.Backlog > 0 || f.NeedsComparison() || f.Compared.Lacking > 0 || sent.Load() > 0 {
					l.Errorf("%d bytes were sent again, with %+v", sent.Load(), f)
				}
				l.wantVerdicts(notKept[provider]) // by a mirror that has learnt nothing
				must(l.T, l.mirror.Test(l.Context()))
				if usage := l.there.usage(); usage.Objects != l.here.usage().Objects || usage.Uploads > 0 {
					l.Errorf("the mirror has %+v", usage)
				}
			})
		})
	}
}

func TestTagsAreGivenUpOnlyWhereNoneAreKept(t *testing.T) {
	for name, refuse := range map[string]func(r *http.Request) buckettest.Fault{
		"these tags": func(r *http.Request) buckettest.Fault {
			return faultIf(r.Header.Get("X-Amz-Tagging") == "a=b", refusing(400, "InvalidTag"))
		},
		"no right": func(r *http.Request) buckettest.Fault {
			return faultIf(r.Header.Get("X-Amz-Tagging") != "", refusing(403, "AccessDenied"))
		},
		"all uploads": func(r *http.Request) buckettest.Fault {
			return faultIf(r.Method == http.MethodPut, refusing(400, "InvalidRequest"))
		},
	} {
		inLab(t, func(l *lab) {
			l.add()
			l.here.put("a", "x", "X-Amz-Tagging", "a=b")
			l.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault { return refuse(r) })
			if err := l.deliver()["a"]; !feed.IsRejection(err) {
				l.Errorf("%s: %v", name, err)
			}
			l.proxy.Inject(nil)
			l.mustDeliver()
			l.wantEqual()
		})
	}
}

func TestAskingForAHeaderLeavesNothingWhereNoMD5IsChecked(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add()
		l.here.put("a", "x", "X-Amz-Tagging", "a=b")
		l.there.put("a", "x")
		l.when("PUT", "weedd-test", func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			l.there.put(strings.TrimPrefix(r.URL.Path, "/copy/"), "x")
			w.Header().Set("ETag", `"1"`)
		})
		l.wantVerdicts("a:other_metadata")
	})
}

func faultIf(holds bool, fault buckettest.Fault) buckettest.Fault {
	if holds {
		return fault
	}
	return nil
}

func TestAServerThatTakesTagsForTheObjectGetsNone(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add()
		l.here.put("a", "x")
		l.mustDeliver()
		l.here.tag("a", "x")
		l.when("", "tagging", func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			if r.Method != http.MethodGet {
				l.Errorf("%s has overwritten the object", r.Method)
			}
			w.Header().Set("ETag", etagAsSpelled(l.there.send("HEAD", "a", "", "").Header()))
			fmt.Fprint(w, "x")
		})
		l.mustDeliver()
		l.wantVerdicts("a:untagged")
	})
}

func TestHeadersOfAnEarlierObjectAreNotTakenForTheServers(t *testing.T) {
	inLab(t, func(l *lab) {
		l.at("Backblaze B2")
		l.add()
		l.here.put("a", "x", "Cache-Control", "immutable")
		l.mustDeliver()
		l.here.put("a", "x")
		l.mustDeliver()
		l.wantEqual()

		l.there.put("a", "x", "Cache-Control", "immutable")
		l.there.put("moved", "x")
		time.Sleep(2 * time.Minute)
		l.here.put("a", "x")
		l.here.put("moved", "x", redirectHeader, "/there")
		for key, header := range map[string][]string{"noted": {"X-Amz-Meta-A", "b"}, "packed": {"Content-Encoding", "gzip"}} {
			l.here.put(key, "x")
			l.there.put(key, "x", header...)
		}
		l.wantVerdicts("a:other_metadata moved:other_metadata noted:other_metadata packed:other_metadata")
	})
}

// flipping reads other bytes than were written.
type flipping struct{ blobs.Store }

func (f flipping) Read(ctx context.Context, w io.Writer, list []metadata.Blob, offset, length int64) error {
	var b bytes.Buffer
	if err := f.Store.Read(ctx, &b, list, offset, length); err != nil {
		return err
	}
	b.Bytes()[0] ^= 1
	_, err := b.WriteTo(w)
	return err
}

func TestUnevenPartsAreCutAnewAndStillChecked(t *testing.T) {
	inLab(t, func(l *lab) {
		l.at("Cloudflare R2")
		store := &struct{ blobs.Store }{l.here.blobs}
		l.source.Blobs = store
		l.add()
		l.here.putParts("first", fullPart, fullPart+"y")
		l.mustDeliver()

		sent := l.countUploads(nil)
		l.here.putParts("second", numbered(6<<20), numbered(5<<20), numbered(5<<20), "")
		l.here.putParts("even", fullPart, "end")
		l.mustDeliver()
		l.wantBytes("first", "second", "even")
		if want := int64(16<<20 + len(fullPart) + 3); sent.Load() != want {
			l.Errorf("%d bytes were sent, want %d", sent.Load(), want)
		}
		wantText(l.T, l.there.send("HEAD", "even", "", "").Header(), etagAsSpelled(l.here.send("HEAD", "even", "", "").Header()))

		store.Store = flipping{l.here.blobs}
		l.here.putParts("damaged", fullPart, fullPart+"y")
		wantText(l.T, l.deliver()["damaged"], "not those that were written")
	})
}

func TestImportedPartsThatAreTooSmallAreCutAnew(t *testing.T) {
	inLab(t, func(l *lab) {
		id := uploadID.FindStringSubmatch(l.here.send("POST", "a", "uploads", "").Body.String())[1]
		for _, number := range []string{"1", "2"} {
			l.here.send("PUT", "a", "partNumber="+number+"&uploadId="+url.QueryEscape(id), number)
		}
		l.here.do(metadata.Command{Bucket: l.target.Bucket, RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "a", Size: 2}, Upload: id}})
		l.add()
		l.here.send("PUT", "a", "tagging", "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>")
		l.mustDeliver()
		l.wantBytes("a")
	})
}

func TestPausesGrowWithWhatAnAttemptCosts(t *testing.T) {
	for size, want := range map[int]string{
		100:      "[0s 0s 0s 0s 0s 0s 0s 0s 0s 0s]",
		64 << 10: "[62.5ms 125ms 250ms 500ms 1s 2s 4s 8s 16s 16s]",
		1 << 20:  "[1s 2s 4s 8s 16s 32s 1m4s 2m8s 4m16s 4m16s]",
	} {
		if testing.Short() && size == 1<<20 {
			continue
		}
		inLab(t, func(l *lab) {
			l.add()
			for range 2 { // a success forgets the failures
				l.here.putParts("a", numbered(size))
				l.there.send("DELETE", "a", "", "")
				l.countUploads(refusing(400, "InvalidPart"))
				pauses := make([]time.Duration, 10)
				for i := range pauses {
					if wait, named := errors.AsType[*feed.WaitError](l.deliver()["a"]); named {
						pauses[i] = wait.Least
					}
				}
				wantText(l.T, pauses, want)
				l.proxy.Inject(nil)
				l.mustDeliver()
			}
		})
	}
}

func TestAnObjectThatNeverArrivesCostsLittleAndHoldsUpNoOther(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add()
		l.here.putParts("refused", fullPart)
		sent := l.countUploads(refusing(400, "InvalidPart"))
		defer l.lead()()
		wait := share(time.Hour, 20*time.Second)
		time.Sleep(wait)
		if attempts := sent.Load() / int64(len(fullPart)); attempts < 2 || attempts > share[int64](12, 3) {
			l.Errorf("%d attempts in %v", attempts, wait)
		}
		l.here.put("other", "x")
		time.Sleep(time.Second)
		l.wantBytes("other")
	})
}

// etagAsSpelled reads the header from a recorder, which keeps S3's spelling.
func etagAsSpelled(header map[string][]string) string { return header["ETag"][0] }
