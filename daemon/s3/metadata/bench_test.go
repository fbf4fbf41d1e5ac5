package metadata_test

import (
	"fmt"
	"testing"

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
