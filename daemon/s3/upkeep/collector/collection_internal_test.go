package collector

import (
	"testing"

	"weedd/volume"
)

func TestAnOpenVolumeTakesNoUploadsWithOneCopyLeftOrAHolderDown(t *testing.T) {
	collection := Collection{IsAlive: func(id volume.NodeID) bool { return id == "up" }}
	up, down := volume.Holder{Node: "up"}, volume.Holder{Node: "down"}
	for _, c := range []struct {
		placement volume.Placement
		inSync    []volume.Holder
		want      bool
	}{
		{0, []volume.Holder{up}, true},
		{1, []volume.Holder{up}, false},
		{1, []volume.Holder{up, up}, true},
		{1, []volume.Holder{up, down}, false},
		{2, []volume.Holder{up, up}, true},
	} {
		e := &volume.Entry{State: volume.StateOpen, Spec: volume.Spec{Placement: c.placement}, InSync: c.inSync}
		if collection.takesUploads(e) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
