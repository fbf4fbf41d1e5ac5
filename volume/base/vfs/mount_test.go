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

// The sysfs here lacks dev/block, as in a container of podman.
func TestPartitionsAndVolumesLeadToTheirDisks(t *testing.T) {
	t.Parallel()
	sys := t.TempDir()
	const layout = `mkdir -p class/block fs/btrfs/features fs/btrfs/one/devices fs/btrfs/two/devices devices && cd devices &&
		mkdir -p sda/sda1 sdb sdc/sdc2 sdd md0/slaves dm-0/slaves dm-1/slaves dm-1/dm && touch sda/sda1/partition sdc/sdc2/partition &&
		ln -s ../../sdb ../../sdc/sdc2 md0/slaves && ln -s ../../md0 dm-0/slaves && ln -s ../../sda/sda1 dm-1/slaves &&
		echo 8:1 >sda/sda1/dev && echo 8:16 >sdb/dev && echo 253:0 >dm-0/dev && echo test-vg-a >dm-1/dm/name &&
		ln -s "$PWD"/* "$PWD"/sda/sda1 "$PWD"/sdc/sdc2 ../class/block &&
		touch ../fs/btrfs/one/devices/dm-1 ../fs/btrfs/two/devices/sdc2 ../fs/btrfs/two/devices/sdd`
	if out, err := exec.Command("sh", "-c", `cd "$0" && `+layout, sys).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range []struct{ kind, number, source, want string }{
		{"ext4", "8:1", "/dev/root", "sda"},
		{"xfs", "8:16", "/dev/sdb", "sdb"},
		{"ext4", "253:0", "/dev/mapper/raid", "sdb sdc"},
		{"btrfs", "0:41", "/dev/mapper/test-vg-a", "sda"},
		{"btrfs", "0:42", "/host/dev/sdd", "sdc sdd"},
		{"btrfs", "0:43", "/dev/mapper/test-gone", ""},
		{"zfs", "0:50", "sda", ""},
		{"tmpfs", "0:40", "none", ""},
	} {
		if got := strings.Join(Mount{Kind: c.kind, number: c.number, Source: c.source}.disksIn(sys), " "); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
