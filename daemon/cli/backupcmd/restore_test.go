package backupcmd

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/backup/restore"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/bulk"
)

var afternoon = time.Date(2026, time.March, 5, 15, 0, 0, 0, time.FixedZone("east", 2*3600))

func TestAtNamesANumberOrTheLastSecondOfATime(t *testing.T) {
	for text, want := range map[string]string{
		"":                          "0 0001-01-01T00:00:00Z",
		"12":                        "12 0001-01-01T00:00:00Z",
		"2026-01-31T12:00:00Z":      "0 2026-01-31T12:00:00Z",
		"2026-01-31T12:00:00+01:00": "0 2026-01-31T11:00:00Z",
		"2026-01-31 14:30:05":       "0 2026-01-31T12:30:05Z",
		"2026-01-31 14:30":          "0 2026-01-31T12:30:59Z",
		"2026-01-31":                "0 2026-01-31T21:59:59Z",
		"2d":                        "0 2026-03-03T13:00:00Z",
	} {
		if at, err := parseAt(text, afternoon); err != nil || fmt.Sprint(at.Number, " ", formatTime(at.Time)) != want {
			t.Errorf("%q: %+v, %v; want %s", text, at, err, want)
		}
	}
}

// A value that chose nothing would silently stand for the newest backup.
func FuzzAtChoosesOrFails(f *testing.F) {
	for _, seed := range []string{"0", "-1h", "0s", "0001-01-01T00:00:00Z", "2026-02-30", "yesterday", "3", "1w"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if at, err := parseAt(text, afternoon); err == nil && text != "" && at.Number == 0 && at.Time.IsZero() {
			t.Errorf("%q chooses nothing", text)
		}
	})
}

func TestRestoreExplainsAWrongCommandLine(t *testing.T) {
	const id = "3,01637037d6"
	for line, says := range map[string]string{
		"--overwrite":           "a volume in use is never replaced",
		"photos":                "--collection names a collection",
		id + " --collection a":  "either them or ids",
		"-o f":                  "exactly one id",
		"- -o f":                "exactly one id",
		id + " -o f --dry-run":  "do not go with --output",
		id + " --force":         "--overwrite replaces named files",
		"--replication 4x":      "three digits",
		"--at yesterday":        "neither the number of a backup nor a time",
		"--at= --collection=a,": "--at is empty",
	} {
		_, _, err := clitest.RunCommand(t, newRestoreCommand(), append([]string{t.TempDir()}, strings.Fields(line)...)...)
		if command.ExitCode(err) != command.ExitUsage || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestNamedFilesComeInBatchesWithoutRepeats(t *testing.T) {
	var list strings.Builder
	list.WriteString("3,01637037d6\nnonsense\n")
	for key := range volume.Key(fileBatch) {
		fmt.Fprintln(&list, volume.FileID{Volume: 4, Key: key + 1, Cookie: 0xabcdef01})
	}
	var sizes []int
	bad := 0
	err := eachBatch([]string{"3,01637037d6", "-"}, strings.NewReader(list.String()), func(error) { bad++ }, func(ids []volume.FileID) error {
		sizes = append(sizes, len(ids))
		return nil
	})
	if err != nil || bad != 1 || !slices.Equal(sizes, []int{fileBatch, 1}) {
		t.Errorf("%v, %d bad lines, batches of %v", err, bad, sizes)
	}
}

func TestAnOutputFileIsWholeOrUntouched(t *testing.T) {
	dir := clitest.WriteTree(t, map[string]string{"old": "old", "forced": "old"})
	for _, test := range []struct {
		name            string
		force, breakOff bool
		wantErr         string
	}{{"new", false, false, "<nil>"}, {"forced", true, false, "<nil>"}, {"old", false, false, "--force"}, {"old", true, true, "broken"}, {"none", false, true, "broken"}, {".", true, false, "is a directory"}} {
		err := writeOutput(filepath.Join(dir, test.name), test.force, nil, func(w io.Writer) error {
			io.WriteString(w, "restored")
			if test.breakOff {
				return errors.New("broken")
			}
			return nil
		})
		if !strings.Contains(fmt.Sprint(err), test.wantErr) {
			t.Errorf("%+v: %v", test, err)
		}
	}
	clitest.CheckTree(t, dir, map[string]string{"old": "old", "forced": "restored", "new": "restored"})
}

func TestTheReportOfVolumesPassesOnWhatIsMissing(t *testing.T) {
	ssd := volume.Spec{Placement: 2, Disk: "ssd"}
	r := volumesReport{Earlier: &restore.EarlierRun{Number: 4, Began: afternoon, Collections: []string{""}},
		Volumes: []restore.VolumeResult{
			{Volume: 1, State: restore.VolumeRestored, Bytes: 2048, Wanted: &ssd},
			{Volume: 2, State: restore.VolumeRestored, AsOf: afternoon, NotSaved: bulk.Missing{Count: 2, Files: []string{"2,01637037d6"}, Why: "bad\ndisk"}},
			{Volume: 3, State: restore.VolumeNotSaved, NotSaved: bulk.Missing{Why: "no copy was up"}},
		},
		Unfinished: []volume.ID{9}}
	var out strings.Builder
	r.print(linePrinter{&out}, restoreOptions{dir: "/my backup"}, func(words ...string) string { return command.AdminFlags{}.CommandLine(newRestoreCommand(), words...) })
	const want = `restored 2 volumes, 2.0 KiB
disk type hdd instead of ssd, to fit this cluster: volume 1
replication 000 instead of 002, to fit this cluster: volume 1
volume 2 is as of 2026-03-05T13:00:00Z: the later backup could not read it
volume 2 lacks what the backup could not save: 2 files (2,01637037d6 and 1 more); bad\ndisk
volume 3 is not in the backup: no copy was up
not finished by an earlier restore, and serving no file: volume 9; repeat that restore, or give them up with weedd forget
backup 4 of 2026-03-05T13:00:00Z has more volumes; if they were deleted by mistake: weedd restore '/my backup' --at 4 --collection ''
`
	if out.String() != want || command.ExitCode(r.verdict()) != exitIncomplete {
		t.Errorf("%v:\n%s", r.verdict(), &out)
	}
}
