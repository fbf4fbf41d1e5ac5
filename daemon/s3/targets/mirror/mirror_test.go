package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/mirror"
	"weedd/volume"
)

var (
	oddKeys  = []string{"a b", "a+b", "a%20b", "a//b", "a/../b", "./c", "/d", "dir/", "ü/日本", "e\x01\n\tf", "g?h#i&j", strings.Repeat("k", 1024)}
	fullPart = strings.Repeat("x", metadata.MinPartSize)
)

func TestObjectsArriveWithAllThatClientsSee(t *testing.T) {
	inLab(t, func(l *lab) {
		l.here.put("before", "the target was added")
		l.add()
		for _, key := range oddKeys {
			l.here.put(key, key)
			l.here.putParts("\x02"+key[:min(len(key), 100)], key)
		}
		l.here.put("empty", "")
		l.here.put("described", "x", "Content-Type", "text/html", "Content-Encoding", "gzip", "Cache-Control", "no-cache", "Expires", "never",
			"Content-Disposition", `attachment; filename="ä"`, "X-Amz-Meta-Name", "Zoë  Ö", "X-Amz-Tagging", "a%20b=c%2Bd&e=")
		l.here.putParts("parts", fullPart+"y", "end")
		must(l.T, l.mirror.Compare(l.Context(), l.stored()))
		l.mustDeliver()
		l.wantEqual()
	})
}

func TestOnlyWhatDiffersIsSent(t *testing.T) {
	inLab(t, func(l *lab) {
		l.there.send("PUT", "", "versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		l.add()
		for i := range 5 {
			l.here.put("hot", fmt.Sprint(i))
		}
		l.mustDeliver()
		for _, change := range []func(){func() { l.here.tag("hot", "new") }, func() { l.here.send("DELETE", "hot", "tagging", "") }} {
			change()
			l.mustDeliver()
			l.wantEqual()
		}
		if old := l.there.usage().OldVersions; old != 0 {
			l.Errorf("the mirror has %d old versions", old)
		}
		l.here.put("hot", "4", "Content-Type", "text/plain")
		l.mustDeliver()
		l.wantEqual()
	})
}

func TestWhichRowsDelete(t *testing.T) {
	for _, c := range []struct {
		event            metadata.Event
		deletes, removes bool
	}{{metadata.Removed, false, false}, {metadata.Removed, true, true}, {metadata.Requeued, true, false}, {metadata.Unwanted, false, true}} {
		inLab(t, func(l *lab) {
			l.target.Deletes = c.deletes
			l.add()
			l.here.put("kept", "x")
			l.there.put("gone", "x")
			for _, key := range []string{"kept", "gone"} {
				must(l.T, l.mirror.Send(l.Context(), metadata.Change{Event: c.event, Key: key}))
			}
			if has := l.there.contents(); has["kept"] == "" || (has["gone"] == "") != c.removes {
				l.Errorf("%+v leaves %v", c, slices.Sorted(maps.Keys(has)))
			}
		})
	}
}

func TestAPausedMirrorAndADeletedSourceChangeNothing(t *testing.T) {
	for name, stop := range map[string]metadata.Command{
		"paused":  {SteerTarget: &metadata.SteerTarget{Target: metadata.TargetRef{Name: "far"}, Pause: true}},
		"deleted": {Bucket: metadata.BucketRef{Name: "photos"}, DeleteBucket: new(struct{})},
	} {
		inLab(t, func(l *lab) {
			l.target.Deletes = true
			l.add()
			l.here.do(stop)
			if err := l.mirror.Send(l.Context(), metadata.Change{Event: metadata.Removed, Key: "a"}); err == nil || l.proxy.Requests() > 0 {
				l.Errorf("%s: %v after %d requests", name, err, l.proxy.Requests())
			}
		})
	}
}

func TestFailuresAreToldApart(t *testing.T) {
	for _, c := range []struct {
		name, method, says string
		fault              buckettest.Fault
		rejected, unknown  bool
	}{
		{"one key", "PUT", "XMinioInvalidObjectName", refusing(400, "XMinioInvalidObjectName"), true, false},
		{"one prefix", "PUT", "AccessDenied", refusing(403, "AccessDenied"), true, false},
		{"all keys", "", "does not know the access key", refusing(403, "InvalidAccessKeyId"), false, false},
		{"no bucket", "", "has no bucket copy", refusing(404, "NoSuchBucket"), false, false},
		{"busy", "PUT", "SlowDown", refusing(503, "SlowDown"), false, false},
		{"proxy", "PUT", "504", refusing(504, ""), false, true},
		{"limit of a proxy", "PUT", "413", refusing(413, ""), true, false},
		{"page", "", "does not serve S3", buckettest.Faults["page of a proxy"], false, true},
		{"lost answer", "PUT", "", buckettest.Faults["lost answer"], false, true},
		{"frozen", "PUT", "nothing has moved", buckettest.Freeze, false, true},
		{"frozen before the write", "", "nothing has moved", buckettest.Freeze, false, false},
	} {
		inLab(t, func(l *lab) {
			l.add()
			l.here.put("a", "x")
			l.when(c.method, "", c.fault)
			err := l.deliver()["a"]
			if err == nil || feed.IsRejection(err) != c.rejected || errors.Is(err, volume.ErrOutcomeUnknown) != c.unknown || !strings.Contains(err.Error(), c.says) {
				l.Errorf("%s: %v; rejected: %v", c.name, err, feed.IsRejection(err))
			}
		})
	}
}

func TestBytesThatAreLostOrWrongDoNotArrive(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add()
		l.here.put("lost", "x")
		l.here.putParts("lost in parts", "x")
		l.here.blobs.Discard(l.here.blobs.List())
		l.here.put("damaged", "right")
		l.here.put("good", "x")
		l.when("PUT", "damaged", func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			r.Body = io.NopCloser(strings.NewReader("wrong"))
			server.ServeHTTP(w, r)
		})
		failed := l.deliver()
		for key, says := range map[string]string{"lost": "cannot be read here", "lost in parts": "cannot be read here", "damaged": "BadDigest"} {
			wantText(l.T, failed[key], says)
			if !feed.IsRejection(failed[key]) {
				l.Errorf("%s is not rejected", key)
			}
		}
		if usage := l.there.usage(); usage.Objects != 1 || usage.Uploads != 0 {
			l.Errorf("the mirror has %+v", usage)
		}
	})
}

func TestUploadsInPartsSurviveFaultsAndLeaveNothing(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add()
		l.here.putParts("a", "x")
		l.when("POST", "uploadId", refusing(200, "InternalError"))
		wantText(l.T, l.deliver()["a"], "InternalError")
		l.there.send("POST", "a", "uploads", "")  // of a leader that was killed
		l.there.send("POST", "ab", "uploads", "") // of somebody else
		faults := []buckettest.Fault{buckettest.Reset, buckettest.Faults["503"], nil}
		l.proxy.Inject(func(_ int, r *http.Request) (fault buckettest.Fault) {
			if r.URL.Query().Has("partNumber") {
				fault, faults = faults[0], faults[1:]
			}
			return fault
		})
		l.mustDeliver()
		l.wantEqual()
		if open := l.there.usage().Uploads; open != 1 {
			l.Errorf("%d uploads are open", open)
		}
	})
}

func TestAKeyThatTheServerTakesForAnotherIsLeftOut(t *testing.T) {
	inLab(t, func(l *lab) {
		l.target.Deletes = true
		l.add()
		l.when("POST", "uploads", rewriting(func(_ http.Header, body string) string { return strings.Replace(body, "<Key>/", "<Key>", 1) }))
		l.here.put("/a", "x")
		wantText(l.T, l.deliver()["/a"], "under another key")
		l.there.put("/a", "stands for a")
		l.here.send("DELETE", "/a", "", "")
		l.mustDeliver()
		l.wantVerdicts("/a:extra")
	})
}

func TestAKeyThatTheServerDoesNotListIsReported(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add()
		for _, key := range []string{"a", "a/b/c", "b", "b/c", "c/d"} {
			l.here.put(key, "x")
		}
		l.when("GET", "prefix=a%2F", rewriting(func(http.Header, string) string { return "<ListBucketResult/>" }))
		if failed := l.deliver(); len(failed) != 1 || !feed.IsRejection(failed["a/b/c"]) {
			l.Error(failed)
		}
		l.wantVerdicts("a/b/c:unlisted")
	})
}

func TestARefusedDeletionStaysOnlyIfTheObjectDoes(t *testing.T) {
	inLab(t, func(l *lab) {
		l.target.Deletes = true
		l.add()
		for _, key := range []string{"held", "never held"} {
			l.here.put(key, "x")
			l.here.send("DELETE", key, "", "")
		}
		l.there.put("held", "x")
		l.when("DELETE", "", refusing(400, "InvalidRequest"))
		if failed := l.deliver(); len(failed) != 1 || !feed.IsRejection(failed["held"]) {
			l.Error(failed)
		} else if strings.Contains(failed["held"].Error(), "held") {
			l.Error("the error names the object to monitors:", failed)
		}
	})
}

func TestAServerWithETagsOfItsOwnAndWithoutTags(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add()
		ownETags := rewriting(func(header http.Header, body string) string {
			header.Set("ETag", `"0123456789abcdef0123456789abcdef"`)
			return body
		})
		l.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
			if r.URL.Query().Has("tagging") {
				return refusing(501, "NotImplemented")
			}
			return ownETags
		})
		l.here.put("a", "1")
		l.here.put("b", "1")
		l.here.tag("b", "x")
		l.mustDeliver()
		l.wantVerdicts("b:untagged")
		l.here.put("a", "2")
		l.wantVerdicts("a:other_bytes b:untagged")
	})
}

func TestAComparisonFindsEachKindOfDifference(t *testing.T) {
	inLab(t, func(l *lab) {
		for _, key := range []string{"bytes", "header", "same", "tagged", "untagged", "refused", "overwritten"} {
			l.here.put(key, "1")
			l.there.put(key, "1")
		}
		l.here.put("missing", "1")
		l.here.put("bytes", "2")
		l.here.put("header", "1", "X-Amz-Meta-A", "b")
		l.here.tag("tagged", "x")
		l.there.tag("untagged", "x")
		l.there.put("extra +%\x01", "1")
		l.add()
		l.proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
			switch r.URL.Path {
			case "/copy/refused":
				return refusing(403, "AccessDenied")
			case "/copy/overwritten":
				l.here.put("overwritten", "2")
				l.there.put("overwritten", "2")
			}
			return nil
		})
		l.wantVerdicts("bytes:other_bytes extra +%\x01:extra header:other_metadata missing:missing overwritten:changed refused:unreadable " +
			"tagged:other_metadata untagged:other_metadata")
	})
}

func TestAListingThatBreaksOffIsAnError(t *testing.T) {
	for name, fault := range map[string]buckettest.Fault{
		"no token": rewriting(func(_ http.Header, body string) string {
			return strings.Replace(body, "<IsTruncated>false", "<IsTruncated>true", 1)
		}),
		"short": buckettest.Faults["short body"],
		"page":  buckettest.Faults["page of a proxy"],
	} {
		inLab(t, func(l *lab) {
			l.add()
			l.when("GET", "?encoding-type=url&list-type=2", func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if r.URL.Query().Has("max-keys") {
					server.ServeHTTP(w, r)
				} else {
					fault(w, r, server)
				}
			})
			if err := l.mirror.Compare(l.Context(), l.stored()); err == nil || !l.stored().Feed.NeedsComparison() {
				l.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAComparisonWaitsForRoomAndTheNextLeaderContinuesIt(t *testing.T) {
	inLab(t, func(l *lab) {
		for i := range 300 {
			l.here.put(fmt.Sprint(i), "")
		}
		l.there.put("extra", "")
		l.target.BacklogLimit, l.target.Deletes = 400, true
		l.add()
		term, cancel := context.WithTimeout(l.Context(), time.Minute)
		defer cancel()
		if err := l.mirror.Compare(term, l.stored()); err == nil || l.stored().Feed.Backlog != 250 {
			l.Fatalf("%v with %+v", err, l.stored().Feed)
		}
		l.mustDeliver()
		l.proxy.Inject(nil)
		must(l.T, l.mirror.Compare(l.Context(), l.stored()))
		if f := l.stored().Feed; f.NeedsComparison() || f.Compared.Checked != 300 || f.Compared.Lacking != 300 || f.Compared.Extra != 1 || l.proxy.Requests() > 55 {
			l.Fatalf("%+v after %d requests", f, l.proxy.Requests())
		}
		l.mustDeliver()
		l.wantVerdicts("extra:extra")
	})
}

func TestAMirrorIsTestedWithoutATrace(t *testing.T) {
	for says, change := range map[string]func(l *lab){
		"<nil>":               func(*lab) {},
		"secret key is wrong": func(l *lab) { l.target.Secret = "wrong" },
		"has no bucket other": func(l *lab) { l.target.RemoteBucket = "other" },
		"lack a right":        func(l *lab) { l.when("POST", "", refusing(403, "AccessDenied")) },
		"its own mirror":      func(l *lab) { l.proxy.Server, l.target.RemoteBucket = l.here, "photos" },
		"could form a loop": func(l *lab) {
			back := l.target
			back.Bucket.Name, back.RemoteBucket = "copy", "photos"
			l.there.do(metadata.Command{PutTarget: &metadata.PutTarget{Target: back}})
		},
	} {
		inLab(t, func(l *lab) {
			change(l)
			wantText(l.T, l.open(l.target).Test(l.Context()), says)
			if usage := l.there.usage(); usage != (metadata.Usage{}) {
				l.Errorf("the test leaves %+v", usage)
			}
		})
	}
}

// Clients write while requests fail, leaders change and the feed overflows. An overflow may drop a deletion, which
// the comparison must then count.
func TestWhateverFailsTheMirrorCatchesUp(t *testing.T) {
	faults := slices.Sorted(maps.Keys(buckettest.Faults))
	for seed := range share[uint64](8, 2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inLab(t, func(l *lab) {
				random, luck, overflows := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2)), seed%2 == 1
				l.target.Deletes = true
				if overflows {
					l.target.BacklogLimit = 8
				}
				l.add()
				l.proxy.Inject(func(int, *http.Request) buckettest.Fault {
					if luck.IntN(6) > 0 {
						return nil
					}
					return buckettest.Faults[faults[luck.IntN(len(faults))]]
				})
				stop := l.lead()
				for range share(80, 40) {
					l.changeAtRandom(random)
					time.Sleep(time.Duration(random.IntN(3)) * time.Second)
					if random.IntN(20) == 0 {
						stop()
						stop = l.lead()
					}
				}
				l.proxy.Inject(nil)
				time.Sleep(10 * time.Minute)
				stop()
				f, extras := l.stored().Feed, 0
				verdicts, err := l.compare()
				must(l.T, err)
				for key, verdict := range verdicts {
					if verdict == mirror.Extra && overflows {
						extras++
						l.there.send("DELETE", key, "", "")
					}
				}
				if f.Backlog > 0 || f.NeedsComparison() || int64(extras) > f.Compared.Extra {
					l.Errorf("%+v with %d extras", f, extras)
				}
				l.wantEqual()
			})
		})
	}
}

func (l *lab) changeAtRandom(random *rand.Rand) {
	key, value := oddKeys[random.IntN(len(oddKeys))], fmt.Sprint(random.IntN(3))
	_, absence := l.here.metadata.Ask(l.Context(), metadata.Query{Caller: admin, Bucket: l.target.Bucket, GetObject: &metadata.GetObject{Key: key}})
	exists := absence == nil
	switch choice := random.IntN(6); {
	case choice == 0:
		l.here.send("DELETE", key, "", "")
	case choice == 1 && exists:
		l.here.tag(key, value)
	case choice == 2 && exists:
		l.here.send("DELETE", key, "tagging", "")
	case choice == 3:
		l.here.putParts(key, value)
	default:
		l.here.put(key, value, "X-Amz-Meta-N", fmt.Sprint(random.IntN(2)))
	}
}
