package filelist

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// CollectionsOf adds up volumes by their collections, and sorts those by name.
func CollectionsOf(volumes []cluster.InventoryVolume) []Collection {
	byName := map[string]Collection{}
	for _, v := range volumes {
		name := v.Entry.Spec.Collection
		c := byName[name]
		byName[name] = Collection{Name: name, Volumes: c.Volumes + 1, Files: c.Files + v.Files, Bytes: c.Bytes + v.Size}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b Collection) int { return cmp.Compare(a.Name, b.Name) })
}

// Uncounted says why the sum of these volumes may be too low. unheard is cluster.Inventory.Unheard.
func Uncounted(volumes []cluster.InventoryVolume, unheard []string) (problems []string) {
	unknown := 0
	for _, v := range volumes {
		if len(v.Readers) == 0 && v.Size == 0 && v.Entry.State != volume.StateNew {
			unknown++
		}
	}
	if unknown > 0 {
		problems = append(problems, fmt.Sprintf("the files of %s are not counted: no node that is up has reported them", volume.Count(unknown, "volume")))
	}
	for _, node := range unheard {
		problems = append(problems, fmt.Sprintf("volumes of SeaweedFS may be missing from the count: %s", node))
	}
	return problems
}
