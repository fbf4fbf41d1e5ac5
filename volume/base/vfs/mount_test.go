package vfs

import (
	"os/exec"
	"strings"
	"testing"
)

func TestMountOfAPath(t *testing.T) {
	t.Parallel()
	const mounts = `22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro
30 22 8:17 / /srv/my\040disk rw,noatime - xfs /dev/sdb1 rw,nobarrier
31 22 0:40 / /srv rw - tmpfs none rw
32 22 8:33 /sub /srv ro master:1 propagate_from:2 - btrfs /dev/sdc1 rw
`
	for path, want := range map[string][3]string{
		"/var/lib/weedd": {"/", "ext4", "rw relatime rw errors=remount-ro"},
		"/srv/my disk/a": {"/srv/my disk", "xfs", "rw noatime rw nobarrier"},
		"/srv/my disks":  {"/srv", "btrfs", "ro rw"}, // a later mount covers the earlier one
		"/srv":           {"/srv", "btrfs", "ro rw"},
		"/srv2":          {"/", "ext4", "rw relatime rw errors=remount-ro"},
	} {
		m := findMount(mounts, path)
		if got := [3]string{m.Point, m.Kind, strings.Join(m.Options, " ")}; got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func TestSubvolumesAndDatasetsShareTheirPool(t *testing.T) {
	t.Parallel()
	const mounts = `22 1 8:1 / / rw - ext4 /dev/sda1 rw
30 22 0:41 /a /a rw - btrfs /dev/sdb rw,subvolid=256,subvol=/a
31 22 0:41 /b /b rw - btrfs /dev/sdb rw,subvolid=257,subvol=/b
32 22 0:45 / /c rw - btrfs /dev/sdc rw,subvolid=5,subvol=/
33 22 0:50 / /tank rw - zfs tank rw,xattr,noacl
34 33 0:51 / /tank/x rw - zfs tank/weedd/x rw,xattr,noacl
35 22 0:52 / /tank2 rw - zfs tank2/x rw,xattr,noacl
`
	for path, want := range map[string]string{
		"/var": "", "/a/1": "btrfs:0:41", "/b": "btrfs:0:41", "/c": "btrfs:0:45", "/tank/1": "zfs:tank", "/tank/x": "zfs:tank", "/tank2": "zfs:tank2",
	} {
		if got := findMount(mounts, path).Pool(); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func TestABindMountOfAnEmptyMountPointLiesDeep(t *testing.T) {
	t.Parallel()
	const mounts = `22 1 0:30 / / rw - overlay overlay rw
30 22 8:17 / /data1 rw - ext4 /dev/sdb1 rw
31 22 8:1 /mnt/disk2 /data2 rw - ext4 /dev/sda1 rw
`
	for path, want := range map[string]int{"/data1": 0, "/data1/weedd": 1, "/data2": 2, "/data3": 1, "/": 0} {
		if got := findMount(mounts, path).Depth; got != want {
			t.Errorf("%s: %d, want %d", path, got, want)
		}
	}
}

func TestPartitionsAndVolumesLeadToTheirDisks(t *testing.T) {
	t.Parallel()
	sys := t.TempDir()
	const layout = `mkdir -p sda/sda1 sdb sdc/sdc2 md0/slaves dm-0/slaves && touch sda/sda1/partition sdc/sdc2/partition &&
		ln -s ../../sdb ../../sdc/sdc2 md0/slaves && ln -s ../../md0 dm-0/slaves && ln -s sda/sda1 8:1`
	if out, err := exec.Command("sh", "-c", `cd "$0" && `+layout, sys).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for device, want := range map[string]string{"8:1": "sda", "sdb": "sdb", "dm-0": "sdb sdc", "0:40": ""} {
		if got := strings.Join(disksBelow(sys+"/"+device), " "); got != want {
			t.Errorf("%s: %q, want %q", device, got, want)
		}
	}
}
