package cli

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/daemon/client/clienttest"
)

// runWeed runs a command of SeaweedFS.
func runWeed(name string, args ...string) (code int, known bool, stdout, stderr string) {
	var out, errOut strings.Builder
	code, known = weedTool(command.WithEnv(context.Background(), Env{Stdout: &out, Stderr: &errOut}), name, args)
	return code, known, out.String(), errOut.String()
}

// All commands listed by `weed help` of SeaweedFS 4.44, except the daemons.
const weedNames = `admin autocomplete autocomplete.uninstall backup benchmark compact download export filer filer.backup filer.cat
	filer.copy filer.meta.backup filer.meta.scan filer.meta.tail filer.remote.gateway filer.remote.sync filer.replicate filer.sync
	filer.sync.verify fix fuse iam master.follower mini mount mq.agent mq.broker mq.kafka.gateway s3 scaffold shell update upload
	version webdav sftp worker`

func TestEveryCommandOfSeaweedFSIsDoneOrSaysWhatIsInstead(t *testing.T) {
	t.Parallel()
	names := strings.Fields(weedNames)
	if n := len(weedTools) + len(weedInstead); n != len(names) {
		t.Errorf("%d commands are known, SeaweedFS has %d", n, len(names))
	}
	for _, name := range names {
		code, known, out, said := runWeed(name, "-h")
		switch done := weedTools[name] != nil; {
		case !known:
			t.Errorf("%s is not known", name)
		case done && (code != command.ExitOK || !strings.HasPrefix(out, "Usage: weed "+name)):
			t.Errorf("%s -h: exit code %d, %s%s", name, code, out, said)
		case done && strings.Contains(out, "`"), done && regexp.MustCompile(`(?m)^  -\S+ .*weedd`).MatchString(out):
			t.Errorf("weed %s -h shows a command as the value of a flag:\n%s", name, out)
		case !done && (code != command.ExitUsage || strings.Count(said, "\n") != 1 || !strings.HasPrefix(said, "weed "+name+": ")):
			t.Errorf("%s: exit code %d, %s%s", name, code, out, said)
		}
	}
	for _, name := range []string{"status", "volume", "nonsense"} {
		if _, known, _, _ := runWeed(name); known {
			t.Errorf("%s is taken for a tool of SeaweedFS", name)
		}
	}
}

func TestWhoAsksWeedForS3LearnsHowToGetIt(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"s3", "s3 -filer=localhost:8888", "filer -s3", "filer -port=1 --s3=true"} {
		args := strings.Fields(line)
		if _, _, _, said := runWeed(args[0], args[1:]...); !strings.Contains(said, "WEEDD_S3_HTTP=8333") {
			t.Errorf("weed %s says: %s", line, said)
		}
	}
	if _, known, _, said := runWeed("s3", "key", "add", "app"); known {
		t.Errorf("the advised command is refused: %s", said)
	}
}

func TestWeedUploadAndDownloadAreThoseOfScripts(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 1, 1, nil)
	master := fake.Addrs()[0]
	dir := clitest.WriteTree(t, map[string]string{"a.txt": "first", "d/b.pdf": "second", "d/e/c.pdf": "", "d/no.txt": "x"})
	code, _, out, said := runWeed("upload", "-master="+master+".19333", "--replication", "001", "-maxMB=8", filepath.Join(dir, "a.txt"), filepath.Join(dir, "missing"))
	var list []weedStored
	if err := json.Unmarshal([]byte(out), &list); err != nil || code != command.ExitError || len(list) != 2 {
		t.Fatalf("upload prints %q, %q, exit code %d, %v", out, said, code, err)
	}
	first := list[0]
	if want := (weedStored{"a.txt", fake.Servers[0].Listener.Addr().String() + "/" + first.FID, first.FID, 5, ""}); first != want || list[1].Error == "" {
		t.Errorf("upload prints %q, want %+v first", out, want)
	}
	code, _, out, _ = runWeed("upload", "-master", master, "-dir", filepath.Join(dir, "d"), "-include=*.pdf")
	if code != command.ExitOK || strings.Count(out, "\n") != 2 || !strings.Contains(out, `"fileName":"c.pdf"`) || strings.Contains(out, "no.txt") {
		t.Errorf("upload of a directory prints %q, exit code %d", out, code)
	}
	to := t.TempDir()
	for range 2 { // the second download replaces the file, as in SeaweedFS
		if code, _, _, said := runWeed("download", "-server", master, "-dir="+to, first.FID); code != command.ExitOK {
			t.Errorf("download: exit code %d, %s", code, said)
		}
	}
	clitest.CheckTree(t, to, map[string]string{"a name.txt": "first"})
}

func TestWeedToolsRefuseByNameWhatTheyCannotDo(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"upload":                                 "name files, or a directory with -dir",
		"upload -filer=x f":                      "not defined: -filer",
		"download -dir=/nowhere 3,01637037d6":    "-dir: /nowhere is not a directory",
		"fix -ecx /d":                            "-ecx: weedd's fix has no options for erasure-coded volumes",
		"fix":                                    "name a directory",
		"export -dir=/d -volumeId=7":             "-o=7.tar",
		"export -newer=2026-01-01T00:00:00 -o=x": "--newer-than",
		"benchmark -readOnly":                    "`weedd bench --reads N`",
		"benchmark -list=/x --deletePercent 3":   "-deletePercent: ",
	} {
		words := strings.Fields(line)
		if code, _, _, said := runWeed(words[0], words[1:]...); code != command.ExitUsage || !strings.Contains(said, want) {
			t.Errorf("weed %s: exit code %d, %s, want %q", line, code, said, want)
		}
	}
}

func TestWeedBenchmarkPrintsWhatIsPlotted(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 1, 1, nil)
	code, _, out, said := runWeed("benchmark", "-master="+fake.Addrs()[0], "-n", "7", "-c=2", "-size=100")
	if code != command.ExitOK || strings.Count(out, "Completed requests:      7\n") != 2 || strings.Count(out, "Requests per second: ") != 2 || len(fake.Files()) != 7 {
		t.Errorf("exit code %d, %d files\n%s%s", code, len(fake.Files()), out, said)
	}
	if _, _, out, _ := runWeed("benchmark", "-master="+fake.Addrs()[0], "-n=3", "-writeOnly"); strings.Contains(out, "Reading") {
		t.Errorf("-writeOnly reads:\n%s", out)
	}
}

func TestWeedFixAndExportWorkOnADirectory(t *testing.T) {
	t.Parallel()
	dir := seaweedVolume(t, "damage", "idx-hole/in/")
	for _, c := range []struct {
		args string
		code int
		said string
	}{
		{"fix -volumeId=41 DIR", command.ExitCannot, "there is no such volume"},
		{"fix -collection=pics DIR", command.ExitCannot, "there is no such volume"},
		{"fix DIR/40.dat", command.ExitOK, "volume 40: repaired"},
		{"fix -ignoreError -volumeId=40 DIR", command.ExitOK, "volume 40: good"},
		{"export -dir=DIR -volumeId=40 -o DIR/40.tar", command.ExitOK, "to DIR/40.tar"},
	} {
		words := strings.Fields(strings.ReplaceAll(c.args, "DIR", dir))
		if code, _, out, said := runWeed(words[0], words[1:]...); code != c.code || !strings.Contains(out+said, strings.ReplaceAll(c.said, "DIR", dir)) {
			t.Errorf("weed %s: exit code %d\n%s%s", c.args, code, out, said)
		}
	}
	if info, err := os.Stat(filepath.Join(dir, "40.tar")); err != nil || info.Size() < 1024 {
		t.Errorf("40.tar: %v, %v", info, err)
	}
}
