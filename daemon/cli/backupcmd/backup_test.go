package backupcmd

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/bulk"
)

func TestAJournalGetsALineAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		m := command.NewMeter(&out, "backing up")
		m.Start(150 << 20)
		for range 170 { // the total was too low
			time.Sleep(time.Second)
			m.Add(1 << 20)
		}
		m.Done()
		if want := "backing up: 60.0 MiB of 150.0 MiB, about 1m30s left\nbacking up: 120.0 MiB of 150.0 MiB, about 30s left\n"; out.String() != want {
			t.Errorf("got\n%swant\n%s", &out, want)
		}
	})
}

func TestMissingFilesAreNamedAsExactlyAsTheyAreKnown(t *testing.T) {
	t.Parallel()
	log, then := volume.LogPrefix{End: 8}, time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	for want, v := range map[string]backup.Volume{
		"everything, at least 2 files; why":                        {Missing: bulk.Missing{Count: 2, Why: "why"}},
		"all writes and deletions since 2030-01-02T03:04:05Z; why": {Log: log, CarriedFrom: then, Missing: bulk.Missing{Why: "why"}},
		"1 file (7,01)":                          {Log: log, Missing: bulk.Missing{Count: 1, Files: []string{"7,01"}}},
		"2 files (7,01 ...); why":                {Log: log, Missing: bulk.Missing{Count: 2, Files: []string{"7,01"}, Why: "why"}},
		`an unknown number of files; two\nlines`: {Log: log, Missing: bulk.Missing{Why: "two\nlines"}},
	} {
		v.ID, v.Spec.Collection = 7, "pics"
		if got := describeMissing(backup.Run{}, []backup.Volume{v}); got != `missing from volume 7 of collection "pics": `+want+"\n" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Each command tells of a damaged run file, and their advice ends the complaints.
func TestTheAdviceForADamagedRunFileWorks(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	run := func(wantExit int, line, says string) {
		t.Helper()
		var out strings.Builder
		root := clitest.Root(Commands())
		root.SetArgs(strings.Fields(line))
		root.SetOut(&out)
		root.SetErr(&out)
		err := root.ExecuteContext(command.WithEnv(t.Context(), command.Env{FS: fs}))
		if command.ExitCode(err) != wantExit || !strings.Contains(out.String(), says) {
			t.Errorf("%s: %v, want exit code %d and %q:\n%s", line, err, wantExit, says, &out)
		}
	}
	session, err := backup.Create(fs, "/it's")
	if err != nil {
		t.Fatal(err)
	}
	run(1, "backup check /it's", "no backup yet")
	var last backup.Run
	for range 2 {
		w, err := session.BeginRun(nil)
		if err == nil {
			last, err = w.Commit(backup.Run{Cluster: "c", Began: time.Now()})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := session.Close(); err != nil {
		t.Fatal(err)
	}
	fs.Flip("/it's/"+last.File(), 60)
	run(1, "backup list /it's", last.File())
	run(3, "backup check /it's", `weedd backup '/it'\''s' --verify`)
	run(3, "backup check /it's", "delete it to give that backup up")
	run(3, "backup prune /it's --keep-last 1", "delete it to give that backup up")
	fs.Unlink("/it's/" + last.File())
	run(0, "backup list /it's", "complete")
	run(0, "backup check /it's", "intact")
	run(0, "backup prune /it's --keep-last 1", "removed 0 backups of 1")
}

func TestAWordThatReadsLikeACommandNamesNoNewDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	session, err := backup.Create(vfs.OS{}, "verify")
	if err == nil {
		err = session.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	cmd := newBackupCommand()
	cmd.SetContext(command.WithEnv(t.Context(), command.Env{FS: vfs.OS{}}))
	for line, refused := range map[string]bool{"status": true, "Status": true, "ls /mnt/backup": true, "help": true, "./status": false, "verify": false, "nightly": false} {
		args := strings.Fields(line)
		if err := cmd.ValidateArgs(args); (err != nil) != refused || refused && !strings.Contains(err.Error(), "write ./"+args[0]) {
			t.Errorf("weedd backup %s: %v", line, err)
		}
	}
}
