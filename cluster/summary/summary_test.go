package summary_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"reflect"
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/volume"
)

// randomView has volumes in all states on four nodes, of which one is down. Every seventh is foreign.
func randomView(seed uint64) cluster.View {
	rnd := rand.New(rand.NewPCG(seed, 0))
	var v cluster.View
	for i := range 4 {
		v.Nodes = append(v.Nodes, cluster.ViewNode{ID: cluster.NodeID(fmt.Sprint("n", i)), URL: fmt.Sprintf("Host-%c:80", 'a'+i), Alive: i > 0})
	}
	for id := volume.ID(1); id <= 60; id++ {
		vol := cluster.ViewVolume{Entry: volume.Entry{Volume: id, Epoch: 1, State: []volume.State{volume.StateOpen, volume.StateFull, volume.StateNew}[rnd.IntN(3)],
			Spec: volume.Spec{Collection: []string{"", "Photos", "mail"}[rnd.IntN(3)], Placement: volume.Placement(rnd.IntN(2))}}}
		for _, at := range rnd.Perm(4)[:1+rnd.IntN(2)] {
			c := cluster.ViewCopy{Node: v.Nodes[at].ID, InSync: true}
			if rnd.IntN(8) > 0 {
				c.Report = &volume.CopyReport{Copy: 1, State: volume.CopyHealthy, Dir: "/d", Size: rnd.Int64N(1000), Files: 10 + rnd.Uint64N(10), Deleted: rnd.Uint64N(10)}
			}
			vol.Copies, vol.Entry.InSync = append(vol.Copies, c), append(vol.Entry.InSync, volume.Holder{Node: c.Node, Copy: 1})
		}
		if id%7 == 0 {
			vol.Entry.Epoch = 0
			v.Foreign = append(v.Foreign, cluster.ViewForeign{ViewVolume: vol})
		} else {
			v.Volumes = append(v.Volumes, vol)
		}
	}
	v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityWarn}}
	v.Judge()
	return v
}

func numbers(all []cluster.ViewVolume, keep func(cluster.ViewVolume) bool) (ids []volume.ID) {
	for _, v := range all {
		if keep == nil || keep(v) {
			ids = append(ids, v.Entry.Volume)
		}
	}
	slices.Sort(ids)
	return ids
}

func TestTotalsAreThoseOfTheCompleteView(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		v := randomView(seed)
		var want cluster.ViewGroup
		var degraded cluster.ViewDegraded
		notWhole := 0
		for _, vol := range v.Volumes {
			n, of := vol.Available()
			sum, unheard := vol.Sum(), vol.Count(cluster.CopyUnheard)
			want.Volumes, want.Copies, want.Requested, want.Available, want.Unheard = want.Volumes+1, want.Copies+len(vol.Copies), want.Requested+of, want.Available+n, want.Unheard+unheard
			want.Files, want.Deleted, want.Bytes, want.Disk = want.Files+sum.Files, want.Deleted+sum.Deleted, want.Bytes+sum.Size, want.Disk+sum.Physical
			count := func(n *int, is bool) {
				if is {
					*n++
				}
			}
			count(&want.Open, vol.Entry.State == volume.StateOpen)
			count(&want.Degraded, vol.Degraded())
			count(&want.Unreported, vol.Best() == nil)
			count(&notWhole, len(summary.WhyNotWhole(vol)) > 0)
			if vol.Degraded() && vol.Entry.State != volume.StateNew {
				degraded.Volumes, degraded.Copies = degraded.Volumes+1, degraded.Copies+of-n-unheard
				count(&degraded.Unavailable, n+unheard == 0)
				count(&degraded.Unheard, n == 0 && unheard > 0)
			}
		}
		got := summary.Of(v, cluster.ViewQuery{})
		s := got.Summary
		if total := summary.Total(summary.Adopted(s.Groups)); total != want || s.Degraded != degraded || s.NotWhole != notWhole {
			t.Fatalf("seed %d:\ngot  %+v %+v %d\nwant %+v %+v %d", seed, total, s.Degraded, s.NotWhole, want, degraded, notWhole)
		}
		inDirs := int64(0)
		for _, d := range s.Dirs {
			inDirs += d.Disk
		}
		if all := summary.Total(s.Groups); all.Volumes != 60 || all.Disk != inDirs || len(got.All()) != 0 || got.Health() != v.Health() {
			t.Fatalf("seed %d: %+v, %d bytes in directories, %d listed, %s", seed, all, inDirs, len(got.All()), got.Health())
		}
	}
}

func TestPagesHaveEachMatchOnce(t *testing.T) {
	t.Parallel()
	v := randomView(1)
	v.Volumes[4].Entry.Form = volume.FormShards
	for _, c := range []struct {
		q    cluster.ViewQuery
		keep func(cluster.ViewVolume) bool
	}{
		{cluster.ViewQuery{}, nil},
		{cluster.ViewQuery{Volumes: []volume.ID{14, 99, 3}}, func(v cluster.ViewVolume) bool { return v.Entry.Volume == 3 || v.Entry.Volume == 14 }},
		{cluster.ViewQuery{Collection: volume.NoCollection}, func(v cluster.ViewVolume) bool { return v.Entry.Spec.Collection == "" }},
		{cluster.ViewQuery{Shards: true}, func(v cluster.ViewVolume) bool { return v.Entry.Volume == 5 }},
		{cluster.ViewQuery{Text: "17"}, func(v cluster.ViewVolume) bool { return v.Entry.Volume == 17 }},
		{cluster.ViewQuery{Text: "pHoTo"}, func(v cluster.ViewVolume) bool { return v.Entry.Spec.Collection == "Photos" }},
		{cluster.ViewQuery{Text: "degraded", Collection: "mail"}, func(v cluster.ViewVolume) bool { return v.Degraded() && v.Entry.Spec.Collection == "mail" }},
		{cluster.ViewQuery{Text: "host-a"}, func(v cluster.ViewVolume) bool { return v.Count(cluster.CopyAway) > 0 }},
		{cluster.ViewQuery{Problems: true}, func(v cluster.ViewVolume) bool { return v.Entry.Foreign() || len(summary.WhyNotWhole(v)) > 0 }},
	} {
		var got []volume.ID
		want := numbers(v.All(), c.keep)
		for c.q.Limit = 4; ; {
			page := summary.Of(v, c.q)
			got = append(got, numbers(page.All(), nil)...)
			if page.Summary.Matches != len(want) || len(page.All()) > 4 {
				t.Fatalf("%+v: %d of %d matches, want %d matches", c.q, len(page.All()), page.Summary.Matches, len(want))
			}
			c.q.After = page.Summary.Next
			if c.q.After == 0 {
				break
			}
		}
		if !slices.Equal(got, want) || len(want) == 0 {
			t.Errorf("%+v:\ngot  %v\nwant %v", c.q, got, want)
		}
	}
}

func TestDegradedVolumesComeFirstOnRequest(t *testing.T) {
	t.Parallel()
	v := randomView(2)
	order := slices.Concat(numbers(v.All(), cluster.ViewVolume.Degraded), numbers(v.All(), func(v cluster.ViewVolume) bool { return !v.Degraded() }))
	for skip := 0; skip < 70; skip += 7 {
		got := numbers(summary.Of(v, cluster.ViewQuery{DegradedFirst: true, Skip: skip, Limit: 7}).All(), nil)
		if want := slices.Sorted(slices.Values(order[min(skip, 60):min(skip+7, 60)])); !slices.Equal(got, want) {
			t.Errorf("after %d: %v, want %v", skip, got, want)
		}
	}
}

func isTrue(s string) bool { return s == "true" }

func TestOnlyPageParametersAskForAPage(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "complete", "pretty=1&limit=&problems=no": "complete", "limit=0": "page", "after=0": "page", "volume=1,2&volume=3": "page", "q=x": "page",
		"limit=-1": "refused", "limit=x": "refused", "after=4294967296": "refused", "volume=1,a": "refused",
	} {
		p, _ := url.ParseQuery(text)
		_, paged, err := summary.ParseParams(p, isTrue)
		got := map[bool]string{true: "page", false: "complete"}[paged]
		if errors.Is(err, volume.ErrBadRequest) {
			got = "refused"
		}
		if got != want {
			t.Errorf("%q: %s (%v), want %s", text, got, err, want)
		}
	}
}

// Params writes each query that ParseParams returns so that it is read again as the same.
func FuzzParams(f *testing.F) {
	f.Add("limit=5&after=7&volume=3,4&collection=a&problems=true&shards=true&q=+x")
	f.Add("limit=4294967295")
	f.Fuzz(func(t *testing.T, text string) {
		p, _ := url.ParseQuery(text)
		q, _, err := summary.ParseParams(p, isTrue)
		if err != nil {
			return
		}
		if again, paged, err := summary.ParseParams(summary.Params(q), isTrue); err != nil || !paged || !reflect.DeepEqual(again, q) {
			t.Errorf("%+v became %+v, %v", q, again, err)
		}
	})
}
