package store

import (
	"slices"
	"testing"

	"weedd/volume"
	"weedd/volume/store/foreign"
)

func TestAnIndexWithoutShardsIsCalledThat(t *testing.T) {
	t.Parallel()
	_, files := newForeignShards(t)
	_, s := openForeign(t, map[string][]byte{".ecx": files[".ecx"], ".ecj": nil, ".vif": []byte(`{"version":3}`)})
	want := []volume.SetAside{{Path: "/d/7.ecx", Volume: 7, Reason: foreign.ErrBareIndex.Error(), Bare: true}}
	if got := s.Aside(); !slices.Equal(got, want) {
		t.Errorf("set aside: %+v, want %+v", got, want)
	}
}
