package daemon

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// world is what the node "self" finds. It begins as a whole cluster, with volume 7 on "self" and "other".
type world struct {
	check    catchUpCheck
	reasons  []string
	view     cluster.View
	viewErr  error
	metadata *cluster.ViewS3
}

func newWorld(t *testing.T) *world {
	twice, err := volume.ParsePlacement("001")
	if err != nil {
		t.Fatal(err)
	}
	w := &world{
		view: cluster.View{
			Masters: []cluster.ViewMaster{{ID: "self", Voter: true}},
			Nodes:   []cluster.ViewNode{{ID: "self", Alive: true}, {ID: "other"}},
			Volumes: []cluster.ViewVolume{{Entry: volume.Entry{Volume: 7, State: volume.StateOpen, Spec: volume.Spec{Placement: twice}}}},
		},
		metadata: &cluster.ViewS3{Phase: cluster.NamesOpen, Leader: "other", Members: []cluster.NamesMember{
			{ID: "self", S3: "a:9000", Alive: true, Voter: true, Current: true},
			{ID: "other", S3: "b:9000", Alive: true, Voter: true, Current: true},
		}},
	}
	w.setCopies(cluster.CopyAvailable, cluster.CopyAvailable)
	w.check = catchUpCheck{
		self: "self", roles: cluster.RoleMaster | cluster.RoleVolume, copies: map[volume.ID]bool{7: true},
		nodeReasons: func() []string { return w.reasons },
		ownReasons:  func() []string { return nil },
		summary:     func(context.Context, cluster.ViewQuery) (cluster.View, error) { return w.view, w.viewErr },
		metadata:    func() *cluster.ViewS3 { return w.metadata },
	}
	return w
}

func (w *world) setCopies(own, other cluster.CopyState) {
	w.view.Volumes[0].Copies = []cluster.ViewCopy{{Node: "self", State: own}, {Node: "other", State: other}}
}

func (w *world) get(target string) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	w.check.Before(http.NotFoundHandler()).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, target, nil))
	return answer
}

func TestWhatANodeWaitsFor(t *testing.T) {
	const (
		available, joining, away = cluster.CopyAvailable, cluster.CopyJoining, cluster.CopyAway
		copies                   = "the copies of 1 volume are catching up"
	)
	for name, c := range map[string]struct {
		change func(*world)
		want   string // "" for ready
	}{
		"nothing":          {func(*world) {}, ""},
		"readiness":        {func(w *world) { w.reasons = []string{"no master leads"} }, "no master leads"},
		"the view":         {func(w *world) { w.viewErr = errors.New("10.0.0.2") }, `["the leading master has not answered"]`},
		"its vote":         {func(w *world) { w.view.Masters[0].Voter = false }, "no vote"},
		"its first report": {func(w *world) { w.view.Nodes[0].LastReportMS = -1 }, "no report"},

		"its metadata":                 {func(w *world) { w.metadata.Members[0].Current = false }, "metadata of S3 is catching up"},
		"its vote in the metadata":     {func(w *world) { w.metadata.Members[0].Voter = false }, "metadata of S3 is catching up"},
		"the founding of the metadata": {func(w *world) { w.metadata.Phase = cluster.NamesWaiting }, "not served"},
		"not for another's metadata":   {func(w *world) { w.metadata.Members[1] = cluster.NamesMember{Voter: true} }, ""},
		"not for metadata without S3":  {func(w *world) { w.metadata = nil }, ""},
		"not for the restart that turns S3 on": {func(w *world) {
			w.metadata.Phase, w.metadata.Members[1].S3 = cluster.NamesWaiting, ""
		}, ""},

		"its copy":                       {func(w *world) { w.setCopies(joining, available) }, copies},
		"its copy after an election":     {func(w *world) { w.setCopies(joining, cluster.CopyUnheard) }, copies},
		"the report of its copy":         {func(w *world) { w.setCopies(cluster.CopyUnheard, available) }, copies},
		"not for another's copy":         {func(w *world) { w.setCopies(available, joining) }, ""},
		"not for a node that is away":    {func(w *world) { w.setCopies(available, away) }, ""},
		"not for a source that is away":  {func(w *world) { w.setCopies(joining, away) }, ""},
		"not for a copy that is surplus": {func(w *world) { w.setCopies(joining, available); w.view.Volumes[0].Entry.Spec = volume.Spec{} }, ""},
		"not for an operator":            {func(w *world) { w.setCopies(joining, available); w.view.Volumes[0].Entry.Unsure = true }, ""},
		"not for another's repair": {func(w *world) {
			w.setCopies(joining, available)
			w.check.copies = map[volume.ID]bool{8: true}
		}, ""},
		"a new copy, if no node is down": {func(w *world) {
			w.setCopies(joining, available)
			w.check.copies, w.view.Nodes[1].Alive = map[volume.ID]bool{8: true}, true
		}, copies},
		"not for space": {func(w *world) {
			w.setCopies(joining, available)
			w.view.Volumes[0].Copies[0].Report = &volume.CopyReport{NoRoom: true}
		}, ""},

		"when wiped, for a repair anywhere": {func(w *world) { w.setCopies(available, joining); w.check.copies = nil }, copies},
		"when wiped, for a repair to begin": {func(w *world) {
			w.setCopies(available, away)
			w.check.copies, w.view.Nodes[1].ReplacedBy = nil, "self"
		}, copies},
		"when wiped, not for a node that is away": {func(w *world) { w.setCopies(available, away); w.check.copies = nil }, ""},

		"as a master alone, for no report": {func(w *world) { w.check.roles, w.view.Nodes = cluster.RoleMaster, nil }, ""},
		"as a volume server, for no vote":  {func(w *world) { w.check.roles, w.view.Masters = cluster.RoleVolume, nil }, ""},
	} {
		w := newWorld(t)
		c.change(w)
		got := w.get("/readyz?caught_up")
		if (got.Code == http.StatusOK) != (c.want == "") || !strings.Contains(got.Body.String(), c.want) {
			t.Errorf("%s: %d %s", name, got.Code, got.Body)
		}
	}
}

func TestANodeWaitsOnlyBrieflyForACopyThatHasNoPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.view.Volumes[0].Copies = []cluster.ViewCopy{{Node: "other", State: cluster.CopyAvailable}}
		w.check.copies, w.view.Nodes[1].Alive = map[volume.ID]bool{8: true}, true
		for _, want := range []int{http.StatusServiceUnavailable, http.StatusOK} {
			if got := w.get("/readyz?caught_up"); got.Code != want {
				t.Errorf("%d %s, want %d", got.Code, got.Body, want)
			}
			time.Sleep(placementWait)
		}
	})
}

func TestOnlyItsOwnTroubleCountsOnceANodeHasCaughtUp(t *testing.T) {
	w := newWorld(t)
	w.get("/readyz?caught_up")
	w.reasons, w.metadata.Leader = []string{"no master leads"}, ""
	if got := w.get("/readyz?caught_up"); got.Code != http.StatusOK {
		t.Errorf("without the others: %d %s", got.Code, got.Body)
	}
	w.check.ownReasons = func() []string { return []string{"stopping"} }
	if got := w.get("/readyz?caught_up"); got.Code != http.StatusServiceUnavailable {
		t.Errorf("while it stops: %d %s", got.Code, got.Body)
	}
}

func TestOtherRequestsArePassedOn(t *testing.T) {
	for _, target := range []string{"/readyz", "/healthz?caught_up"} {
		if got := newWorld(t).get(target); got.Code != http.StatusNotFound {
			t.Errorf("%s: %d %s", target, got.Code, got.Body)
		}
	}
}
