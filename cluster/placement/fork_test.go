package placement_test

import (
	"strings"
	"testing"
	"time"

	"weedd/cluster/placement"
	"weedd/volume"
)

func TestAMergeBeginsOnlyIfTheForkedCopyCanBeRead(t *testing.T) {
	t.Parallel()
	e := volume.Entry{Spec: volume.Spec{Placement: 1}, State: volume.StateReadOnly, Primary: "1", InSync: hs("1.1"), Joining: hs("2.2"),
		Fork: &volume.Fork{State: volume.StateOpen, Copies: hs("2.2")}}
	v := placement.View{Nodes: nodes("a/r/1", "a/r/2"), Volumes: []placement.Volume{vol(e, rep("1", 1, volume.CopyHealthy), rep("2", 2, volume.CopyHealthy))}}
	if steps, err := placement.ResolveForks(v, []volume.ID{1}, ""); err != nil || len(steps) != 1 || !steps[0].Change.Next.Fork.Merge {
		t.Errorf("with both nodes up: %+v, %v", steps, err)
	}
	v.Nodes[1] = gone(v.Nodes[1], time.Second)
	if steps, err := placement.ResolveForks(v, []volume.ID{1}, ""); err == nil || !strings.Contains(err.Error(), "start that node") {
		t.Errorf("with its node down: %+v, %v", steps, err)
	}
}
