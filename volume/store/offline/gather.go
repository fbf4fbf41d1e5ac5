package offline

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// Gather makes one volume of list, the files found under one volume number in one or more directories.
// Several finds must be of one collection, and be all copies of ours or all SeaweedFS's shards; anything
// else is an error. Gather returns the find with the newest log, which knows the most deletions. If that is
// a copy of ours with shards, the result also names the shard files of every find with the same shard
// checksums, including files that were copied there by hand.
func Gather(fs vfs.FS, list []Found) (Found, error) {
	reports := map[string]volume.CopyReport{} // by base
	var paths []string
	for _, f := range list {
		reports[f.Base] = Inspect(fs, f)
		paths = append(paths, f.Path())
	}
	inOtherCollection := func(f Found) bool { return f.Collection != list[0].Collection }
	ours := func(f Found) bool { return f.has(format.ExtCopy) }
	isForeignShards := func(f Found) bool { return !f.has(format.ExtDat) && f.has(format.ExtShardIndex) && !ours(f) }
	isOneVolume := !slices.ContainsFunc(list, inOtherCollection) && (every(list, ours) || every(list, isForeignShards))
	if len(list) > 1 && !isOneVolume {
		return Found{}, fmt.Errorf("there are %d volumes with the number %d: %s", len(list), list[0].ID, strings.Join(paths, ", "))
	}
	best := slices.MaxFunc(list, func(f, g Found) int {
		a, b := reports[f.Base], reports[g.Base]
		return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Size, b.Size))
	})
	sums := shardSums(fs, best)
	if sums == nil { // no shards of ours; SeaweedFS's are found later, through Found.Dirs
		return best, nil
	}
	best.shards = map[int]string{}
	for _, f := range list {
		if !bytes.Equal(shardSums(fs, f), sums) { // shards of other bytes (rule R17)
			continue
		}
		for _, i := range format.ShardList(format.AllShards) {
			if f.has(format.ShardExt(i)) && (best.shards[i] == "" || f.Base == best.Base) { // the chosen copy's own shards win
				best.shards[i] = f.Base + format.ShardExt(i)
			}
		}
	}
	return best, nil
}

func every(list []Found, is func(Found) bool) bool {
	return !slices.ContainsFunc(list, func(f Found) bool { return !is(f) })
}

// shardSums returns the checksums of the shards that f is made of; nil if it has none.
func shardSums(fs vfs.FS, f Found) []byte {
	m, err := vfs.Decode(fs, f.Base+format.ExtShardMark, format.DecodeShardMark)
	if err != nil || m.Sums == nil {
		return nil
	}
	return m.Sums.Encode()
}
