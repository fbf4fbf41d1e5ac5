package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/daemon/cli/doctor"
	"weedd/daemon/config"
	"weedd/daemon/disks/diskset"
	"weedd/volume/base/vfs"
)

func TestDoctorOnAHostWithDisksThatDoesNotRun(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := config.Config{Disks: []string{dir + "/disk{1...4}"}, DisksTrial: true}
	cfg.Master.HTTP.Port = closedAtOnce(t) // no supervisor has it
	paths, _ := cfg.DiskPaths()
	examine := func(hanging string) (bad string, inUse int) {
		var f doctor.Facts
		_, err := inspectDisks(t.Context(), cfg, func(_ context.Context, path string) (dirFacts, error) {
			if filepath.Dir(path) == hanging {
				return dirFacts{}, context.DeadlineExceeded
			}
			return inspectDir(path), nil
		}, &f)
		if err != nil || f.Runs {
			t.Fatal(err, f.Runs)
		}
		return strings.ReplaceAll(fmt.Sprint(f.BadDisks), dir+"/", ""), len(f.Dirs)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	if bad, _ := examine(""); !strings.Contains(bad, "disk4 does not exist; mount a disk there") {
		t.Errorf("before the first start: %s", bad)
	}

	var sights []diskset.Sight
	for _, path := range paths {
		must(os.Mkdir(path, 0o700))
		must(diskset.Claim(vfs.OS{}, path))
		sights = append(sights, inspectDir(diskset.NodeDir(path)).Sight)
	}
	roster := diskset.NewRoster(sights)
	for _, path := range paths {
		must(diskset.WriteLabel(vfs.OS{}, path, roster))
	}
	if bad, inUse := examine(""); bad != "[]" || inUse != 4 {
		t.Errorf("with all disks: %d in use, %s", inUse, bad)
	}

	must(os.RemoveAll(diskset.NodeDir(paths[1])))
	if bad, inUse := examine(paths[2]); !strings.Contains(bad, "disk disk2 is missing") || !strings.Contains(bad, "disk disk3 is hanging") || inUse != 2 {
		t.Errorf("with an empty mount point and a disk that hangs: %d in use, %s", inUse, bad)
	}
}

func TestDoctorFailsIfNoDiskIsMountedAndWeeddDoesNotAnswer(t *testing.T) {
	t.Parallel()
	cfg := config.Config{Disks: []string{t.TempDir() + "/disk{1...3}"}}
	cfg.Master.HTTP.Port = closedAtOnce(t)
	supervisor, err := net.Listen("unix", diskset.Socket(cfg.Master.HTTP.Port))
	if err != nil {
		t.Skip("NOT CHECKED: no abstract sockets here")
	}
	defer supervisor.Close()
	go func() {
		if conn, err := supervisor.Accept(); err == nil {
			conn.Close()
		}
	}()
	var f doctor.Facts
	inspect := func(_ context.Context, path string) (dirFacts, error) { return inspectDir(path), nil }
	_, _ = inspectDisks(t.Context(), cfg, inspect, &f)
	if !strings.Contains(fmt.Sprint(f.BadDisks), "no disk of a store is mounted") {
		t.Errorf("the findings are %v", f.BadDisks)
	}
}
