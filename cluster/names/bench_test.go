package names_test

import (
	"fmt"
	"testing"

	"weedd/cluster/names"
)

// discarding is a batch that stores nothing, so that the table's cost is not measured.
type discarding struct{ names.Reader }

func (discarding) Set(key, value []byte)   {}
func (discarding) DeleteRange(_, _ []byte) {}
func (discarding) Delete(key []byte)       {}

func BenchmarkPut(b *testing.B) { benchmarkPut(b, newLab(b)) }

func BenchmarkPutWithAWebhook(b *testing.B) {
	l := newLab(b)
	l.must(addTarget(target("webhook", names.Webhook)))
	l.must(l.notify(names.NotificationRule{Target: "webhook", Events: allEvents}))
	benchmarkPut(b, l)
}

func benchmarkPut(b *testing.B, l *lab) {
	c := l.stamp(l.put("2026/01/a-picture-of-a-cat.jpg", l.content(100_000)))
	c.PutObject.Meta.Headers = []names.Pair{{Name: "Content-Type", Value: "image/jpeg"}}
	for b.Loop() {
		e, _ := names.Decode[names.Entry](names.EncodeEntry(c.Store, l.now, [][]byte{names.Encode(c)}))
		outcomes, _ := names.Apply(discarding{l.table}, l.index+1, e)
		wantCode(b, outcomes[0].Err(), "")
	}
	b.ReportMetric(float64(len(names.Encode(c))), "log-bytes")
}

func benchmarkQuery(b *testing.B, l *lab, q names.Query) {
	for b.Loop() {
		if _, err := names.Decode[names.Answer](names.Encode(l.ask(q))); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkFullPage(b *testing.B) {
	l := newLab(b)
	l.fill(names.MaxPage, func(i int) names.Command { return l.put(fmt.Sprintf("2026/01/%d.jpg", i), l.content(1)) })
	benchmarkQuery(b, l, names.Query{ListObjects: &names.Page{Limit: names.MaxPage}})
}

func BenchmarkGetObjectOfThousandParts(b *testing.B) {
	l := newLab(b)
	l.must(l.complete(l.largeUpload("k", 1000)))
	benchmarkQuery(b, l, names.Query{GetObject: &names.GetObject{Key: "k"}})
}
