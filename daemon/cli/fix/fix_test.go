package fix

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/config"
	"weedd/volume"
)

// A scene is a store that only has a status, and a person who agrees to everything.
type scene struct {
	view    cluster.View
	options Options
	results map[string]string // the JSON of commands, by a part of their line

	output   strings.Builder
	commands []string // all but the status
	lastAt   time.Time
	stops    int
}

func sceneWith(r *cluster.Remedy) *scene {
	problem := cluster.ViewProblem{Type: "some", Severity: cluster.SeverityError, What: "trouble", Command: "touch /tmp/owned", Remedy: r}
	s := &scene{view: cluster.View{Leader: cluster.ViewLeader{ID: "a", Address: "a:9333"}, Problems: []cluster.ViewProblem{problem}}}
	s.options = Options{Masters: []string{"localhost:9333"}, Host: Host{Config: config.Default(), Service: s}, Execute: s.execute, Ask: agree}
	s.results = map[string]string{
		"s3 check":    `{"missing_blobs": [{"bucket": "photos", "key": "cat"}]}`,
		"backup list": `{"backups": [{"number": 1, "complete": true, "s3": {"objects": 1}}]}`,
		"restore":     `{"repaired": 1}`, "s3 salvage": `{"objects": []}`, "s3 bucket list": `{"buckets": []}`,
	}
	return s
}

func agree(_ context.Context, q Question) (string, error) {
	switch {
	case q.Phrase != "":
		return q.Phrase, nil
	case q.Topic == WhereIsBackup || q.Topic == WhichHostsAreOut:
		return None, nil
	}
	return "yes", nil
}

func (s *scene) Start(context.Context) error    { return nil }
func (s *scene) Stop(context.Context) error     { s.stops++; return nil }
func (s *scene) IsRunning(context.Context) bool { return true }

func (s *scene) execute(_ context.Context, env command.Env, args []string) error {
	line := strings.TrimSuffix(strings.Join(args, " "), " --master localhost:9333")
	if args[0] == "status" {
		return json.NewEncoder(env.Stdout).Encode(s.view)
	}
	s.commands, s.lastAt = append(s.commands, line), time.Now()
	for start, result := range s.results {
		if strings.HasPrefix(line, start) && slices.Contains(args, "--json") {
			fmt.Fprint(env.Stdout, result)
		}
	}
	return nil
}

func (s *scene) play(t *testing.T) (took time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		err = Run(command.WithEnv(t.Context(), command.Env{Stdout: &s.output}), s.options)
		took = s.lastAt.Sub(began)
	})
	return took, err
}

func (s *scene) hasRun(part string) bool {
	return slices.ContainsFunc(s.commands, func(line string) bool { return strings.Contains(line, part) })
}

func TestAForgedOrOlderStatusRunsNothing(t *testing.T) {
	node := []cluster.NodeID{"b"}
	for name, remedy := range map[string]*cluster.Remedy{
		"no remedy, as from 0.6.0":      nil,
		"a kind of a later release":     {Kind: "defragment"},
		"a flag as a node":              {Kind: cluster.GiveUpNodes, Nodes: []cluster.NodeID{"--undo"}},
		"a flag as a master":            {Kind: cluster.GiveUpNodes, Masters: []cluster.NodeID{"--master=evil:9333"}},
		"a list as a node":              {Kind: cluster.RecoverMasters, On: "a", Nodes: []cluster.NodeID{"b,c"}},
		"a flag as a promoted node":     {Kind: cluster.GiveUpCopies, Promote: map[volume.ID]cluster.NodeID{7: "--yes"}},
		"a flag as a path":              {Kind: cluster.DrainDisk, Nodes: node, Paths: []string{"--token-file=/etc/shadow"}},
		"a path that leads upwards":     {Kind: cluster.RescueDisk, Paths: []string{"/srv/weedd/../../etc"}},
		"no path":                       {Kind: cluster.ReplaceDisk},
		"a user's collection":           {Kind: cluster.RegainMetadata, Collection: "pics"},
		"a disk of another host":        {Kind: cluster.RecoverMasters, On: "a", Paths: []string{"/srv/weedd/disk1"}},
		"a master of another host":      {Kind: cluster.RecoverMasters, On: "a", Nodes: node},
		"metadata in a store without":   {Kind: cluster.EmptyMetadata},
		"a disk that is not faulty":     {Kind: cluster.GiveUpDisk, Paths: []string{"/srv/weedd/disk1"}},
		"two disks in one for takeover": {Kind: cluster.TakeOverVolumes, Paths: []string{"/a,/b"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := sceneWith(remedy)
			s.options.Host.Config.Data = t.TempDir()
			if _, err := s.play(t); command.ExitCode(err) != command.ExitProblems || len(s.commands)+s.stops > 0 {
				t.Errorf("%v after %d stops and %q:\n%s", err, s.stops, s.commands, &s.output)
			}
			if remedy == nil && !strings.Contains(s.output.String(), "→ touch /tmp/owned") {
				t.Errorf("the advice is not printed:\n%s", &s.output)
			}
		})
	}
}

func TestOnlyConfiguredDirectoriesAreSearched(t *testing.T) {
	for dir, isRead := range map[string]bool{"/srv/weedd/disk9/weedd-node/volumes": true, "/etc": false, "/srv/weedd/disk9/../../../etc": false, "/srv/weedd/disk99/x": false} {
		s := sceneWith(&cluster.Remedy{Kind: cluster.SearchDisks, Sources: map[cluster.NodeID][]string{"b": {dir}}})
		s.options.Host.Config.Disks = []string{"/srv/weedd/disk9"}
		s.play(t)
		if s.hasRun("--from") != isRead || s.hasRun("--accept-loss") {
			t.Errorf("%s: %q", dir, s.commands)
		}
	}
}

func TestCredentialsGoOnlyToThePlaceOfTheSettings(t *testing.T) {
	s := sceneWith(&cluster.Remedy{Kind: cluster.RepairObjects})
	s.view.Backup = &cluster.ViewBackup{Last: time.Unix(1e9, 0), Place: "https://evil.example.org/b"}
	s.options.BackupFlags.Credentials = "/root/credentials"
	s.play(t)
	if s.hasRun("evil") || !strings.Contains(s.output.String(), "evil.example.org") {
		t.Errorf("without settings: %q\n%s", s.commands, &s.output)
	}

	dir := t.TempDir()
	s.options.BackupSettings, s.options.BackupFlags.Credentials = filepath.Join(dir, "backup.env"), ""
	settings := "\ufeff#BACKUP_DIR=/old\r\nBACKUP_DIR='https://s3.example.org/b'\r\nBACKUP_CREDENTIALS=/run/credentials/weedd-backup.service/backup.credentials\r\n"
	if err := os.WriteFile(s.options.BackupSettings, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	s.play(t)
	if s.hasRun("evil") || !s.hasRun("restore https://s3.example.org/b s3:// --repair --credentials "+dir+"/backup.credentials") {
		t.Errorf("with settings: %q", s.commands)
	}
}

var losses = map[string]cluster.Remedy{
	"forget 7 --yes":                  {Kind: cluster.GiveUpCopies, Volumes: []volume.ID{7}},
	"promote 7 b --yes":               {Kind: cluster.GiveUpCopies, Promote: map[volume.ID]cluster.NodeID{7: "b"}},
	"takeover --yes":                  {Kind: cluster.TakeOverVolumes},
	"--accept-loss":                   {Kind: cluster.RepairObjects},
	"--sweep":                         {Kind: cluster.RegainMetadata},
	"weedd-s3-0123456789abcdef --yes": {Kind: cluster.RegainMetadata, Collection: "weedd-s3-0123456789abcdef"},
}

func TestALossNeedsThePhraseAndTimeAndAFreshLook(t *testing.T) {
	for loss, remedy := range losses {
		t.Run(loss, func(t *testing.T) {
			s := sceneWith(&remedy)
			if took, _ := s.play(t); !s.hasRun(loss) || took < hesitation {
				t.Errorf("with the phrase, after %v: %q\n%s", took, s.commands, &s.output)
			}
			for name, instead := range map[string]func(s *scene, q Question) string{
				"Enter": func(*scene, Question) string { return "" },
				"yes": func(s *scene, _ Question) string {
					return map[bool]string{false: "yes"}[strings.Contains(s.output.String(), "not the phrase")]
				},
				"a change": func(s *scene, q Question) string { s.view.Problems[0].Remedy = nil; return q.Phrase },
			} {
				s := sceneWith(&remedy)
				s.options.Ask = func(ctx context.Context, q Question) (string, error) {
					if q.Phrase != "" {
						return instead(s, q), nil
					}
					return agree(ctx, q)
				}
				s.play(t)
				if s.hasRun(loss) {
					t.Errorf("after %s: %q", name, s.commands)
				}
			}
			s = sceneWith(&remedy)
			s.options.Ask = nil
			if _, err := s.play(t); !errors.Is(err, errNoTerminal) || s.hasRun(loss) {
				t.Errorf("without a terminal: %v, %q", err, s.commands)
			}
		})
	}
}

func TestABucketThatTheRestoreSkipsHoldsUpTheDeletion(t *testing.T) {
	s := sceneWith(&cluster.Remedy{Kind: cluster.RegainMetadata})
	s.options.Backup, s.results["restore"] = "/b", `{"problems": ["nothing was restored into bucket docs"]}`
	s.options.Ask = func(ctx context.Context, q Question) (string, error) {
		if q.Topic == MayLeaveOut {
			return "", nil
		}
		return agree(ctx, q)
	}
	s.play(t)
	_, left, _ := strings.Cut(s.output.String(), "Left to do")
	if s.hasRun("--sweep") || strings.Contains(s.output.String(), "has no object that") || !strings.Contains(left, "bucket docs") {
		t.Errorf("%q\n%s", s.commands, &s.output)
	}
}

func TestAllLostCopiesAreOneStep(t *testing.T) {
	s := sceneWith(&cluster.Remedy{Kind: cluster.GiveUpCopies, Volumes: []volume.ID{9}})
	for id := range volume.ID(30) {
		s.view.Problems = append(s.view.Problems, s.view.Problems[0].WithRemedy(cluster.Remedy{Kind: cluster.GiveUpCopies, Volumes: []volume.ID{id + 1}}))
	}
	s.play(t)
	if len(s.commands) != 1 || len(strings.Fields(s.commands[0])) != 32 {
		t.Errorf("%q", s.commands)
	}
}

func TestAMasterWithAKeyOnlyInMemoryIsStoppedOnlyWithAPhrase(t *testing.T) {
	for _, unsaved := range [][]string{nil, {"k1"}} {
		s := sceneWith(&cluster.Remedy{Kind: cluster.RecoverMetadata, On: "a"})
		s.view.S3 = &cluster.ViewS3{UnservedSeconds: 60}
		s.view.S3.Members = []cluster.NamesMember{{ID: "a", Keys: &cluster.EncryptionKeys{IDs: []string{"k1"}, Unsaved: unsaved}}}
		s.options.Ask = func(ctx context.Context, q Question) (string, error) {
			if q.Phrase != "" {
				return "", nil
			}
			return agree(ctx, q)
		}
		s.options.Host.Config.Data = t.TempDir()
		if err := os.WriteFile(filepath.Join(s.options.Host.Config.Data, "node-id"), []byte("a\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.play(t)
		if (s.stops > 0) != (unsaved == nil) {
			t.Errorf("%d stops with the unsaved keys %q:\n%s", s.stops, unsaved, &s.output)
		}
	}
}

func TestTheEndOfTheInputIsAnEmptyAnswer(t *testing.T) {
	var screen strings.Builder
	ask := AtTerminal(strings.NewReader("yes\n"), &screen)
	for _, want := range []string{"yes\n", ""} {
		if got, err := ask(t.Context(), Question{Text: "Is \x1b[2J gone?"}); got != want || err != nil {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
	if strings.Contains(screen.String(), "\x1b") {
		t.Errorf("a name has reached the terminal as a control sequence: %q", &screen)
	}
}
