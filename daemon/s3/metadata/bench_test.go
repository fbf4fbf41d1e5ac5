package metadata_test

import (
	"fmt"
	"math"
	"reflect"
	"runtime"
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/metadata"
)

// discarding is a batch that stores nothing, so that the table's cost is not measured.
type discarding struct{ metadata.Reader }

func (discarding) Set(key, value []byte)   {}
func (discarding) DeleteRange(_, _ []byte) {}
func (discarding) Delete(key []byte)       {}

func BenchmarkPut(b *testing.B) { benchmarkPut(b, newLab(b)) }

func BenchmarkPutWithAWebhook(b *testing.B) {
	l := newLab(b)
	l.must(addTarget(target("webhook", metadata.Webhook)))
	l.must(l.notify(metadata.NotificationRule{Target: "webhook", Events: allEvents}))
	benchmarkPut(b, l)
}

// Each of its uploads is noted, as if no two came within a second.
func BenchmarkPutThatIsExpected(b *testing.B) {
	l := newLab(b)
	l.must(expecting(metadata.Expectation{Every: nightly.Every}))
	benchmarkPut(b, l)
}

func benchmarkPut(b *testing.B, l *lab) {
	c := l.stamp(l.put("2026/01/a-picture-of-a-cat.jpg", l.content(100_000)))
	c.PutObject.Meta.Headers = []metadata.Pair{{Name: "Content-Type", Value: "image/jpeg"}}
	for b.Loop() {
		e, _ := metadata.Decode[metadata.Entry](metadata.EncodeEntry(c.Store, l.now, [][]byte{metadata.Encode(c)}))
		outcomes, _ := metadata.Apply(discarding{l.table}, l.index+1, e)
		wantCode(b, outcomes[0].Err(), "")
	}
	b.ReportMetric(float64(len(metadata.Encode(c))), "log-bytes")
}

func benchmarkQuery(b *testing.B, l *lab, q metadata.Query) {
	for b.Loop() {
		if _, err := metadata.Decode[metadata.Answer](metadata.Encode(l.ask(q))); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkFullPage(b *testing.B) {
	l := newLab(b)
	l.fill(metadata.MaxPage, func(i int) metadata.Command { return l.put(fmt.Sprintf("2026/01/%d.jpg", i), l.content(1)) })
	benchmarkQuery(b, l, metadata.Query{ListObjects: &metadata.Page{Limit: metadata.MaxPage}})
}

func BenchmarkGetObjectOfThousandParts(b *testing.B) {
	l := newLab(b)
	l.must(l.complete(l.largeUpload("k", 1000)))
	benchmarkQuery(b, l, metadata.Query{GetObject: &metadata.GetObject{Key: "k"}})
}

// withMostPolicies adds a key with all the named policies and groups that it may have, each of that many denials.
func (l *lab) withMostPolicies(denials int, folder string) metadata.Caller {
	statements := func(name string) []string {
		list := []string{"Allow ListBucket photos"}
		for i := range denials {
			list = append(list, fmt.Sprintf("Deny ListBucket %s-%d%s", name, i, folder))
		}
		return list
	}
	policies := func(holder string) (names []string) {
		for i := range metadata.MaxAttached {
			names = append(names, fmt.Sprint(holder, "-", i))
			l.must(namedPolicy(names[i], 0, statements(names[i])...))
		}
		return names
	}
	var groups []string
	for i := range metadata.MaxGroupsOfKey {
		name := fmt.Sprint("g", i)
		l.must(putGroup(metadata.Group{Name: name, Attached: policies(name), Policies: []metadata.KeyPolicy{keyPolicy("own", statements(name)...)}, Disabled: i%2 == 1}))
		groups = append(groups, name)
	}
	caller := l.addKey("heavy")
	l.must(share("heavy", policies("key"), groups))
	return caller
}

func (l *lab) listAs(caller metadata.Caller) {
	_, err := metadata.Ask(l.table, metadata.Query{Caller: caller, Bucket: photos, ListObjects: &metadata.Page{Limit: 1}})
	wantCode(l.t, err, "")
}

func BenchmarkListWithTheMostPolicies(b *testing.B) {
	for name, folder := range map[string]string{"plain": "", "variables": "-${aws:username}"} {
		b.Run(name, func(b *testing.B) {
			l := newLab(b)
			heavy := l.withMostPolicies(150, folder)
			b.ReportAllocs()
			for b.Loop() {
				l.listAs(heavy)
			}
		})
	}
}

func TestARequestCopiesNoStatementsOfSharedPolicies(t *testing.T) {
	const denials, policies = 40, 120
	l := newLab(t)
	heavy := l.withMostPolicies(denials, "")
	least := uint64(math.MaxUint64)
	for range 5 { // the first fills the cache
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		l.listAs(heavy)
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	if oneCopy := uint64(denials * policies * reflect.TypeFor[policy.Statement]().Size()); least > oneCopy/2 {
		t.Errorf("a request allocates %d bytes, and all statements have %d", least, oneCopy)
	}
}
