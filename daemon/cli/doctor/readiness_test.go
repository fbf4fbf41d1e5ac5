package doctor

import (
	"strings"
	"testing"

	"weedd/cluster"
)

func TestWhichTroubleOfTheMetadataIsAReason(t *testing.T) {
	t.Parallel()
	unserved := func(state cluster.NamesState, seconds int64) *cluster.ViewS3 {
		state.WaitsFor = "a cause; some advice"
		return &cluster.ViewS3{NamesState: state, UnservedSeconds: seconds}
	}
	served := func(m cluster.NamesMember) *cluster.ViewS3 {
		return &cluster.ViewS3{Phase: cluster.NamesOpen, Leader: "c", Members: []cluster.NamesMember{m}}
	}
	for name, c := range map[string]struct {
		view *cluster.ViewS3
		want string
	}{
		"no S3":                  {nil, ""},
		"before its first start": {unserved(cluster.NamesState{Phase: cluster.NamesWaiting}, 60), ""},
		"an election":            {unserved(cluster.NamesState{Phase: cluster.NamesOpen}, 2), ""},
		"no leader for long":     {unserved(cluster.NamesState{Phase: cluster.NamesOpen}, 60), "S3 is not served: a cause"},
		"lost":                   {unserved(cluster.NamesState{Phase: cluster.NamesLost}, 0), "S3 is not served: a cause"},
		"stopped here":           {served(cluster.NamesMember{ID: "a", Error: "a cause"}), "it has stopped keeping the metadata of S3: a cause"},
		"damaged here":           {served(cluster.NamesMember{ID: "a", Damage: "a row"}), "its metadata of S3 is damaged: a row"},
		"both elsewhere":         {served(cluster.NamesMember{ID: "b", Error: "a cause", Damage: "a row"}), ""},
	} {
		if got := strings.Join(MetadataReasons(c.view, "a"), "; "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
