package daemontest_test

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"weedd/cluster"
	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/vfs"
)

// backupPlace is a directory or a bucket, whose files a test changes behind weedd's back.
type backupPlace struct {
	h     *backupHost
	name  string // with the flags that open it
	files func() map[string][]byte
	put   func(name string, data []byte) // nil removes it
}

func directoryPlace(h *backupHost) *backupPlace {
	return &backupPlace{h: h, name: "/b", files: h.disk.Files, put: func(name string, data []byte) {
		if data == nil {
			h.disk.Unlink(name)
		} else if err := vfs.Write(h.disk, name, data); err != nil {
			h.t.Fatal(err)
		}
	}}
}

func bucketPlace(h *backupHost) *backupPlace {
	listener, err := h.c.Host("10.9.9.9").Listen("10.9.9.9:80", net.KeepAliveConfig{})
	if err != nil {
		h.t.Fatal(err)
	}
	bucket := new(buckettest.Server)
	server := &http.Server{Handler: bucket}
	go server.Serve(listener)
	h.t.Cleanup(func() { server.Close() })
	return &backupPlace{h: h, name: "http://10.9.9.9/" + buckettest.Bucket, put: bucket.Put, files: bucket.Objects}
}

func (p *backupPlace) encrypted() *backupPlace {
	identity, err := age.GenerateHybridIdentity()
	file := filepath.Join(p.h.t.TempDir(), "key")
	if err != nil || os.WriteFile(file, []byte(identity.String()), 0o600) != nil {
		p.h.t.Fatal("no key")
	}
	p.name += " --age-key " + file
	return p
}

// run runs a command line, in which DIR stands for the place, and returns all that it says.
func (p *backupPlace) run(wantExit int, line string, says ...string) string {
	p.h.t.Helper()
	env := cli.Env{Dial: p.h.c.Dial, FS: p.h.disk, Environ: []string{"TMPDIR=/", "AWS_ACCESS_KEY_ID=" + buckettest.Writer, "AWS_SECRET_ACCESS_KEY=" + buckettest.Secret}}
	args := strings.Fields(strings.Replace(line, "DIR", p.name, 1))
	if !strings.HasPrefix(line, "backup check") && !strings.HasPrefix(line, "backup list") {
		args = append(args, "--master", p.h.node().Self.MasterHTTP)
	}
	out := daemontest.Command(p.h.t.Context(), env, args...)
	if err := out.Want(wantExit, says...); err != nil {
		p.h.t.Fatalf("weedd %s: %v", line, err)
	}
	return out.Stdout + out.Stderr
}

var advisedBackupCommand = regexp.MustCompile(`weedd (backup [^,;\n]+)`)

// follow runs the first command of an advice.
func (p *backupPlace) follow(advice string, wantExit int, says ...string) string {
	p.h.t.Helper()
	m := advisedBackupCommand.FindStringSubmatch(advice)
	if m == nil {
		p.h.t.Fatalf("no command is advised: %s", advice)
	}
	return p.run(wantExit, m[1], says...)
}

// adviceFor returns the advice of the status for a problem; "" if it has not that problem.
func (p *backupPlace) adviceFor(problem string) string {
	p.h.t.Helper()
	var v cluster.View
	p.h.c.Await("a view", func() (err error) { v, err = p.h.c.View(); return err })
	if i := slices.IndexFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Type == problem }); i >= 0 {
		return v.Problems[i].First
	}
	return ""
}

func (p *backupPlace) wantNo(problem string) {
	p.h.t.Helper()
	if advice := p.adviceFor(problem); advice != "" {
		p.h.t.Fatalf("the status has %s: %s", problem, advice)
	}
}

// damage changes all files with one of the endings, and returns them as they were.
func (p *backupPlace) damage(change func([]byte) []byte, endings ...string) map[string][]byte {
	files := p.files()
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return !slices.Contains(endings, filepath.Ext(name)) })
	for name, data := range files {
		p.put(name, change(bytes.Clone(data)))
	}
	return files
}

// What a listing shows is repaired by the very next backup, for the first one too.
func TestTheNextBackupRepairsFilesThatAreCutOrMissing(t *testing.T) {
	for name, open := range map[string]func(*backupHost) *backupPlace{
		"directory":          directoryPlace,
		"bucket":             bucketPlace,
		"directory with age": func(h *backupHost) *backupPlace { return directoryPlace(h).encrypted() },
		"bucket with age":    func(h *backupHost) *backupPlace { return bucketPlace(h).encrypted() },
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newS3BackupHost(t, 1)
				p, fid := open(h.backupHost), h.put("", 200_000)
				h.s3("PUT", "/photos/cat.jpg", "a cat")
				p.run(0, "backup DIR --prove-days 0")
				for _, change := range []func([]byte) []byte{
					func(b []byte) []byte { return b[:len(b)/2] },
					func(b []byte) []byte { return b[:max(len(b)-25, 0)] },
					func(b []byte) []byte { return b[:0] },
					func([]byte) []byte { return nil },
				} {
					p.damage(change, ".seg", ".gz")
					p.run(3, "backup check DIR")
					p.run(0, "backup DIR", "repaired")
					p.run(0, "backup check DIR", "intact")
					p.run(0, "restore DIR --at 1 -o - s3://photos/cat.jpg", "a cat")
					p.run(0, "restore DIR --at 1 -o - "+fid, string(h.files[fid]))
					p.follow(p.adviceFor("backup-damaged"), 0)
					p.wantNo("backup-damaged")
				}
			})
		})
	}
}

func TestTheAdviceForBackupsThatCannotBeRepairedWorks(t *testing.T) {
	for _, hasCopy := range []bool{true, false} {
		t.Run(fmt.Sprint("with another copy: ", hasCopy), func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newS3BackupHost(t, 1)
				p, fid := directoryPlace(h.backupHost).encrypted(), h.put("", 100_000)
				h.s3("PUT", "/photos/cat.jpg", "a cat")
				p.run(0, "backup DIR")
				h.delete(fid)
				h.s3("PUT", "/photos/dog.jpg", "a dog")
				vacuum(h.c, h.node(), "0.001")
				intact := p.damage(func(b []byte) []byte { return b[:len(b)/2] }, ".seg", ".gz")

				warning := p.run(0, "backup DIR", "backup 1 is damaged")
				p.run(0, "backup list DIR", "damaged\n2 ")
				p.run(0, "status", "backup check", "damaged: 1 backup")
				p.follow(p.adviceFor("backup-damaged"), 0, "backup 1 is damaged")
				report := p.follow(warning, 3, "backup 1 has lost files", "take the files from another copy", "in runs/, and delete it")
				for name := range p.files() {
					if hasCopy && intact[name] != nil {
						p.put(name, intact[name])
					} else if !hasCopy && strings.Contains(name, "/runs/00000001-") {
						p.put(name, nil)
					}
				}
				if !hasCopy {
					h.run(0, "backup prune "+p.name+" --keep-last 9")
				}
				p.follow(report, 0)
				p.run(0, "backup check DIR", "intact")
				p.wantNo("backup-damaged")
			})
		})
	}
}

func TestTheAdviceForOverdueBackupsWorks(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newBackupHost(t, daemontest.Start(t, 3, backupSettings, func(_ int, c *config.Config) { c.Master.BackupOverdue = time.Hour }))
		p := directoryPlace(h)
		h.put("", 100)
		p.run(2, "backup DIR --prove-days -1", "between 0 and")
		p.follow(p.adviceFor("backup-overdue"), 0)
		p.wantNo("backup-overdue")
		p.run(0, "status", "not all data has been verified yet; that is due on")

		const week = 7 * 24 * time.Hour
		h.c.Operate(cluster.Operation{BackupProof: &cluster.BackupProof{Due: time.Now().Add(time.Hour - week)}})
		p.wantNo("backup-proof-overdue")
		h.c.Operate(cluster.Operation{BackupProof: &cluster.BackupProof{Due: time.Now().Add(-time.Hour - week), Found: 2}})
		leader := h.c.Leader()
		leader.Kill()
		if p.adviceFor("backup-proof-overdue") == "" {
			t.Error("the next leader does not know the proof")
		}
		for _, n := range h.c.Running() {
			n.Kill()
		}
		for _, n := range h.c.Nodes {
			n.Start()
		}
		advice := p.adviceFor("backup-proof-overdue")
		_, metrics, _ := leader.Master(http.MethodGet, "/metrics")
		for _, line := range []string{"weedd_backup_proof_overdue 1\n", "weedd_backup_damaged_parts 2\n"} {
			if !bytes.Contains(metrics, []byte(line)) {
				t.Errorf("the metrics lack %s", line)
			}
		}
		p.run(0, "status --problems", "have not been verified in time", "may have more damage") // as the alerts advise
		p.follow(advice, 0, "of the older data")
		p.wantNo("backup-proof-overdue")
		p.run(0, "status", "all data has been verified since")
	})
}
