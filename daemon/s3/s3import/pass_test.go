package s3import

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
	"weedd/volume"
)

// inLab runs a test in a bubble.
func inLab(t *testing.T, h habits, versioning metadata.Versioning, test func(*testing.T, *passLab)) {
	synctest.Test(t, func(t *testing.T) { test(t, newPassLab(t, h, versioning)) })
}

func text(s string) sourceVersion { return sourceVersion{body: []byte(s)} }

func (l *passLab) countRequests(containing string) (n int) {
	for _, r := range l.requests {
		if strings.Contains(r, containing) {
			n++
		}
	}
	return n
}

func TestWrongListingDeletesNothing(t *testing.T) {
	answer := func(status int, body string) func(*http.Request, *httptest.ResponseRecorder) {
		return func(r *http.Request, w *httptest.ResponseRecorder) {
			if isListing(r) {
				w.Code = status
				w.Body.Reset()
				w.Body.WriteString(body)
			}
		}
	}
	hideB := func(key string, _ *sourceVersion) bool { return key == "b" }
	for name, c := range map[string]struct {
		hides func(string, *sourceVersion) bool
		spoil func(*http.Request, *httptest.ResponseRecorder)
		want  Kind // or else an error
	}{
		"cut short":            {hides: hideB, want: Unlisted},
		"without old versions": {hides: func(_ string, v *sourceVersion) bool { return string(v.body) == "old" }, want: Unlisted},
		"without markers":      {hides: func(_ string, v *sourceVersion) bool { return v.marker }, want: Unlisted},
		"empty":                {hides: func(string, *sourceVersion) bool { return true }, want: SourceEmpty},
		"refused":              {spoil: answer(403, "<Error><Code>AccessDenied</Code></Error>")},
		"a page of the web":    {spoil: answer(200, "<html></html>")},
		"broken off":           {spoil: answer(200, "<ListVersionsResult><IsTruncated>false</IsTruncated>")},
		"without a marker":     {spoil: answer(200, "<ListVersionsResult><IsTruncated>true</IsTruncated></ListVersionsResult>")},
		"in a circle":          {spoil: answer(200, "<ListVersionsResult><IsTruncated>true</IsTruncated><NextKeyMarker>a</NextKeyMarker></ListVersionsResult>")},
		"of objects only":      {spoil: answer(200, "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>")},
		"with a proxy's 404": {hides: hideB, want: Failed, spoil: func(r *http.Request, w *httptest.ResponseRecorder) {
			if strings.HasSuffix(r.URL.Path, "/b") {
				refuse(w, 404, "", "")
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, habits{describes: true}, metadata.VersioningEnabled, func(t *testing.T, l *passLab) {
				for _, key := range []string{"a", "b"} {
					for _, v := range []sourceVersion{text("old"), text(""), {marker: true}} {
						l.now = l.now.Add(time.Second)
						l.put(key, v)
					}
				}
				l.settle()
				before := l.storedLines()
				l.hides, l.spoil = c.hides, c.spoil
				result, err := l.pass().Run(t.Context())
				if (err != nil) != (c.want == "") || c.want != "" && (kinds(result)[c.want] == 0 || result.Unsettled == 0) {
					t.Errorf("%v, %+v", err, result)
				}
				if after := l.storedLines(); !slices.Equal(after, before) {
					t.Errorf("weedd had %q, and has %q", before, after)
				}
			})
		})
	}
}

func TestEachVersionThatAListingLeavesOutIsCounted(t *testing.T) {
	inLab(t, habits{}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		for _, key := range []string{"p", "p/a", "p/b"} {
			l.put(key, text(key))
		}
		l.settle()
		l.hides = func(key string, _ *sourceVersion) bool { return key != "p" }
		l.expect(l.run(), map[Kind]int64{Unlisted: 2})
	})
}

func TestMarkerThatTheSourceDeniesButListsByItsKeyStays(t *testing.T) {
	inLab(t, habits{likeSeaweed: true}, metadata.VersioningEnabled, func(t *testing.T, l *passLab) {
		l.put("a", text("a"))
		marker := l.put("b", sourceVersion{marker: true})
		l.settle()
		l.before = func(r *http.Request) {
			l.hides = func(key string, _ *sourceVersion) bool { return key == "b" && r.URL.Query().Get("prefix") == "" }
		}
		l.expect(l.run(), map[Kind]int64{Unlisted: 1})
		l.remove("b", marker.id)
		l.settle()
	})
}

func TestAnOlderVersionThatTheSourceCallsTheLatestIsReported(t *testing.T) {
	inLab(t, habits{likeSeaweed: true}, metadata.VersioningEnabled, func(t *testing.T, l *passLab) {
		l.put("a", sourceVersion{calledLatest: true})
		l.put("a", text("newer"))
		l.expect(l.settle(), map[Kind]int64{OtherLatest: 1})
	})
}

func TestKeyThatIsListedTwiceGetsNoVersionTwice(t *testing.T) {
	inLab(t, habits{describes: true, pageSize: 2}, metadata.VersioningEnabled, func(t *testing.T, l *passLab) {
		for i := range 5 {
			l.put("a", text(fmt.Sprint(i)))
		}
		l.before = func(r *http.Request) {
			if id := r.URL.Query().Get("version-id-marker"); id != "" {
				l.remove("a", id)
				l.before = nil
			}
		}
		if result := l.run(); result.Unsettled == 0 || len(l.stored()) > 2 {
			t.Errorf("%+v; weedd has %q", result, l.storedLines())
		}
		l.settle()
	})
}

func TestLockedNullVersionMovesBelowANewerOneOfItsTime(t *testing.T) {
	inLab(t, habits{}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		null := l.put("a", text("null"))
		l.settle()
		l.enableLock()
		null.lock.LegalHold = new(true)
		if c := l.settle().Counts; c.Copied != 0 || c.Updated != 1 {
			t.Errorf("after the bucket got versioning: %+v", c)
		}
		l.put("a", text("newer"))
		l.settle()
	})
}

func TestWhatDoesNotComeOrDiffersIsReported(t *testing.T) {
	for _, describes := range []bool{false, true} {
		inLab(t, habits{describes: describes}, metadata.Unversioned, func(t *testing.T, l *passLab) {
			l.put("a", sourceVersion{class: "WARM"})
			l.put("b", sourceVersion{color: "grün"})
			l.put("huge", sourceVersion{listedSize: metadata.MaxObjectSize + 1})
			l.put(strings.Repeat("k", metadata.MaxKeyLength+1), text(""))
			l.put("latin \xe4", text(""))
			l.put("much metadata", sourceVersion{color: strings.Repeat("x", metadata.MaxUserMetadataSize)})
			l.put("secret", sourceVersion{customerKey: unknownKey})
			want := map[Kind]int64{OtherClass: 1, EncodedMetadata: 1, Unstorable: 4, CustomerKey: 1}
			dry := Pass{Source: l.source, CountOnly: true, Thorough: true, Parallel: 4}
			result, err := dry.Run(t.Context())
			l.must(err)
			l.expect(result, want)

			l.put("cold", sourceVersion{refusal: "InvalidObjectState"})
			l.put("denied", sourceVersion{refusal: "AccessDenied"})
			l.put("rotten", sourceVersion{body: []byte("dog"), etag: strings.Repeat("ab", 16)})
			l.put("rotten parts", sourceVersion{body: []byte("dog"), parts: []int{2, 1}, etag: strings.Repeat("ab", 16) + "-2"})
			l.put("gaps", sourceVersion{body: []byte("dog"), parts: []int{2}, etag: strings.Repeat("cd", 16) + "-2"})
			l.put("opaque", sourceVersion{body: []byte("dog"), etag: "0x8D4"})
			l.put("wordy", sourceVersion{etag: strings.Repeat("x", 65)})
			want[Archived], want[Failed], want[OtherETag], want[OtherParts], want[Unstorable] = 1, 1, 2, 1, 5
			result = l.run()
			l.expect(result, want)
			if result.Left != 7 || result.Unsettled != 1 || result.Copied != 6 || result.CopiedBytes != 12 || len(l.stored()) != 6 {
				t.Errorf("%+v; weedd has %q", result.Counts, l.storedLines())
			}
		})
	}
}

func TestCountingSaysWhatAPassDoesAndChangesNothing(t *testing.T) {
	inLab(t, habits{}, metadata.VersioningEnabled, func(t *testing.T, l *passLab) {
		l.enableLock()
		gone, held := l.put("a", text("gone")), l.put("b", text("held"))
		l.settle()
		before := l.storedLines()
		l.remove("a", gone.id)
		retention := metadata.Retention{Mode: metadata.Compliance, Until: time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)}
		held.lock = metadata.Lock{Retention: retention, LegalHold: new(true)}
		l.put("c", sourceVersion{body: []byte("parts"), parts: []int{2, 3}})
		l.put("c", sourceVersion{marker: true})
		p := l.pass()
		p.CountOnly, p.Thorough, p.Progress = true, true, new(Progress)
		counted, err := p.Run(t.Context())
		l.must(err)
		if !slices.Equal(l.storedLines(), before) {
			t.Error("counting has changed the bucket")
		}
		want := Counts{Versions: 2, Markers: 1, Bytes: 9, Copied: 2, CopiedBytes: 5, Removed: 1, RemovedBytes: 4, Updated: 1}
		for _, r := range []Result{counted, l.settle()} {
			if r.Counts != want || p.Progress.Counts() != want || r.Compliance != (Retentions{1, retention.Until}) || r.LegalHolds != 1 {
				t.Errorf("%+v", r)
			}
		}
	})
}

func TestASourceThatSendsTheObjectForItsTagsHasNone(t *testing.T) {
	inLab(t, habits{likeRclone: true}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		l.put("a", text("no document"))
		l.put("b", text("<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"))
		l.settle()
	})
}

func TestCredentialsThatSeeNoTagsOrLocksEndThePass(t *testing.T) {
	for query, right := range map[string]string{"tagging": "GetObjectTagging", "retention": "GetObjectRetention", "legal-hold": "GetObjectLegalHold"} {
		inLab(t, habits{}, metadata.VersioningEnabled, func(t *testing.T, l *passLab) {
			l.enableLock()
			l.put("a", text("a"))
			l.spoil = func(r *http.Request, w *httptest.ResponseRecorder) {
				if r.URL.Query().Has(query) {
					refuse(w, 403, "AccessDenied", "")
				}
			}
			if _, err := l.pass().Run(t.Context()); !strings.Contains(fmt.Sprint(err), right) || len(l.stored()) > 0 {
				t.Errorf("without %s: %v", right, err)
			}
		})
	}
}

func TestObjectThatIsReplacedBetweenItsPartsIsNotStored(t *testing.T) {
	inLab(t, habits{describes: true}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		l.put("a", sourceVersion{body: []byte("aaaa"), parts: []int{2, 2}, kms: true})
		l.spoil = func(r *http.Request, _ *httptest.ResponseRecorder) {
			if r.Header.Get("Range") != "" {
				l.put("a", sourceVersion{body: []byte("bbbb"), parts: []int{2, 2}, kms: true})
				l.spoil = nil
			}
		}
		l.expect(l.run(), map[Kind]int64{Changed: 1})
		if b, _ := l.client.OpenBucket(t.Context(), "photos"); b.Usage != (metadata.Usage{}) {
			t.Errorf("the bucket has %+v", b.Usage)
		}
		l.settle()
	})
}

func TestInterruptedUploadGoesOn(t *testing.T) {
	inLab(t, habits{describes: true}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		l.put("a", sourceVersion{body: []byte("abcdef"), parts: []int{1, 2, 3}})
		ctx, interrupt := context.WithTimeout(t.Context(), time.Second)
		defer interrupt()
		l.spoil = func(r *http.Request, w *httptest.ResponseRecorder) {
			if r.Header.Get("Range") == "bytes=3-5" {
				refuse(w, 503, "SlowDown", "")
			}
		}
		if _, err := l.pass().Run(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		l.spoil, l.requests = nil, nil
		l.settle()
		if n := l.countRequests("bytes="); n != 1 {
			t.Errorf("%d parts were read: %q", n, l.requests)
		}
	})
}

func TestOutagesAreWaitedOutWithinBounds(t *testing.T) {
	for _, side := range []string{"source", "store"} {
		for _, outage := range []time.Duration{patience / 2, 24 * time.Hour} {
			inLab(t, habits{describes: true}, metadata.Unversioned, func(t *testing.T, l *passLab) {
				for i := range 200 {
					l.put(fmt.Sprint(i), text("x"))
				}
				began := time.Now()
				l.spoil = func(r *http.Request, w *httptest.ResponseRecorder) {
					if side == "source" && time.Since(began) < outage && l.countRequests("/photos/0 ") > 0 {
						refuse(w, 502, "", "")
					}
				}
				l.around = func(call func() error) error {
					if side == "store" && time.Since(began) < outage {
						return volume.ErrUnavailable
					}
					return call()
				}
				p := l.pass()
				p.Parallel = 32
				result, err := p.Run(t.Context())
				if passes := outage < patience; (err == nil) != passes || passes && result.Copied != 200 || time.Since(began) > 4*patience {
					t.Errorf("the %s is down for %v: %v, %+v after %v", side, outage, err, result.Counts, time.Since(began))
				}
			})
		}
	}
}

func TestFinishedBucketEndsThePass(t *testing.T) {
	inLab(t, habits{}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		l.put("a", text("a"))
		l.must(l.bucket.Finish(t.Context()))
		if _, err := l.pass().Run(t.Context()); s3error.CodeOf(err) != s3error.NoSuchImport {
			t.Error(err)
		}
	})
}

func TestSlowPassBringsNoOlderBytesBack(t *testing.T) {
	inLab(t, habits{describes: true}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		l.put("a", text("old"))
		l.around = func(call func() error) error {
			if slices.Contains(l.requests, "GET /photos/a ") { // so this call has the old bytes
				l.around = nil
				l.put("a", text("new"))
				l.run()
			}
			return call()
		}
		l.expect(l.run(), map[Kind]int64{Changed: 1})
		if got := l.bytesOf(l.stored()[0]); string(got) != "new" {
			t.Errorf("weedd has %q", got)
		}
	})
}

// The versions of one key fill several pages on both sides, and all have the same time.
func TestLongHistoryIsCopiedWhileItIsListed(t *testing.T) {
	inLab(t, habits{describes: true, pageSize: 100}, metadata.VersioningEnabled, func(t *testing.T, l *passLab) {
		const count = metadata.MaxPage + 300
		for range count {
			l.put("a", sourceVersion{marker: true})
		}
		p := l.pass()
		p.Progress = new(Progress)
		l.before = func(*http.Request) {
			if c := p.Progress.Counts(); c.Markers-c.Copied > metadata.MaxPage+int64(p.Parallel) {
				t.Errorf("%d versions wait in memory", c.Markers-c.Copied)
			}
		}
		l.around = func(call func() error) error {
			time.Sleep(time.Millisecond)
			return call()
		}
		_, err := p.Run(t.Context())
		l.must(err)
		l.before, l.around = nil, nil
		l.remove("a", l.keys["a"][count-2].id)
		if c := l.settle().Counts; c.Copied != 1 || c.Removed != 2 { // the oldest moves up
			t.Errorf("%+v", c)
		}
	})
}

func TestPassForetellsHowLongTheLastOneTakes(t *testing.T) {
	inLab(t, habits{pageSize: 100}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		for i := range 3 * sampleSize {
			l.put(fmt.Sprint(i), text(""))
		}
		l.run()
		l.latency = 10 * time.Millisecond
		began := time.Now()
		quick, err := l.pass().Run(t.Context())
		l.must(err)
		took := time.Since(began)
		l.run()
		if last := time.Since(began) - took; took > last/2 || quick.LastPass < last*9/10 || quick.LastPass > last*11/10 {
			t.Errorf("a pass of %v has foretold %v for one of %v", took, quick.LastPass, last)
		}
	})
}

func TestSourceSendsNothingThatWrites(t *testing.T) {
	inLab(t, habits{}, metadata.Unversioned, func(t *testing.T, l *passLab) {
		for _, method := range []string{http.MethodPut, http.MethodPost, http.MethodDelete} {
			if _, err := l.source.client.Do(t.Context(), s3client.Request{Method: method, Key: "a"}, nil); err == nil || len(l.requests) > 0 {
				t.Errorf("%s: %v", method, err)
			}
		}
	})
}
