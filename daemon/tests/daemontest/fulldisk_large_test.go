//go:build e2e

package daemontest_test

import "testing"

// Disks of 512 MiB have all settings at their defaults. The cases run one at a time, because their disks
// are in memory.
func TestE2ESmallDisks(t *testing.T) {
	for _, d := range []smallDisks{
		{nodes: 1, disk: 512 << 20, object: 64 << 20, way: byS3, writers: 1},
		{nodes: 1, disk: 512 << 20, object: 64 << 20, way: bySameID, writers: 1},
		{nodes: 1, disk: scaledDisk, object: 4 << 10, way: byS3, writers: 16},
		{nodes: 3, disk: scaledDisk, object: 4 << 10, way: byNewID, writers: 16},
		{nodes: 3, disk: 112 << 20, object: 1 << 20, way: byS3, writers: 2, shards: true},
	} {
		t.Run(d.String(), d.keepsItsPromise)
	}
}

// These cases take minutes, and several GiB of memory.
func TestFaultsOnSmallDisks(t *testing.T) {
	for _, d := range []smallDisks{
		{nodes: 3, disk: 512 << 20, object: 64 << 20, way: byVersions, writers: 1},
		{nodes: 3, disk: 512 << 20, object: 64 << 20, way: bySameID, writers: 1},
		{nodes: 3, disk: scaledDisk, object: 4 << 10, way: byVersions, writers: 16},
	} {
		t.Run(d.String(), d.keepsItsPromise)
	}
}
