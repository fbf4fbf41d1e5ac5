//go:build e2e

package e2e

import (
	"context"
	"encoding/xml"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// backupProgram has a section in BACKUP-PROGRAMS.md. The section's last block restores, the one before it runs every night,
// and the others set the program up. The scripts here are what the test adds.
type backupProgram struct {
	name      string
	data      backedUp
	hasConfig bool   // which the first block writes
	expired   string // succeeds if the program has deleted what it should after three nights
	says      string // when it restores
	rescued   string // succeeds if /srv/rescued has the backups; empty if the page has no such way
}

// backedUp is the scripts for one kind of data.
type backedUp struct {
	functions                       string // for every script
	create, change, settle, compare string
	restart, stop, start            string // what root does before the last block of the set-up, and around the restore
	playWithCopy                    string // changes and probes what a trial has restored
	asNobody                        bool
}

var someFiles = backedUp{
	create:  `mkdir -p srv/files/folder; head -c 6M /dev/urandom >srv/files/large; touch srv/files/empty 'srv/files/folder/a b+ä'`,
	change:  `rm -f srv/files/day*; head -c 1M /dev/urandom >$(mktemp srv/files/dayXXXXXX); date +%N >>srv/files/log`,
	compare: `diff -r srv/files srv/restored`,
}

// The server listens only on a socket in the home directory. Like systemd, the function hides the key from it.
var aDatabase = backedUp{
	functions: `
pg_ctlcluster() { env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY -u AWS_CA_BUNDLE pg_ctl -D ~/15/main -l ~/postgres.log $3; }
await() { for _ in $(seq 600); do [ "$(psql -Atc "$1")" != t ] || return 0; sleep 0.1; done; return 1; }
insert() { psql -c "INSERT INTO t (v) SELECT string_agg(sha512(random()::text::bytea), '') FROM generate_series(1, $1) n GROUP BY n % 100"; }
rows() { psql -c 'COPY (SELECT * FROM t ORDER BY id) TO STDOUT'; }`,
	create: `initdb --no-sync -U postgres ~/15/main
printf "listen_addresses = ''\nunix_socket_directories = '$HOME'\nfsync = off\n" >>~/15/main/postgresql.conf
pg_ctlcluster 15 main start
psql -c 'CREATE TABLE t (id serial, v bytea)'; insert 100000`,
	change:  `insert 1000`,
	restart: "pg_ctlcluster 15 main restart\n",
	stop:    "pg_ctlcluster 15 main stop\n",
	start:   "pg_ctlcluster 15 main start\n",
	// These rows are only in the WAL.
	settle: `insert 10; rows >wanted
wal=$(psql -Atc 'SELECT pg_walfile_name(pg_switch_wal())')
await "SELECT last_archived_wal >= '$wal' FROM pg_stat_archiver"`,
	compare: `await 'SELECT NOT pg_is_in_recovery()'; rows | cmp - wanted`,
	// A copy that archives has sent all its WAL once it has stopped.
	// PostgreSQL takes an exit code of up to 125 for the end of the WAL, so only a missing file may give one.
	playWithCopy: `insert 10; pg_ctlcluster 15 main restart
fetch() { cd 15/main; sh -c "$(psql -Atc 'SHOW restore_command' | sed 's/%f/00000009.history/; s/%p/fetched/')" >&2 || echo $?; }
[ "$(fetch)" = 1 ]; mv ca.pem ca.away; [ "$(fetch)" = 255 ]; mv ca.away ca.pem`,
	asNobody: true,
}

func TestBackupProgramsForFiles(t *testing.T) {
	probe := exec.Command("bash", "-c", "command -v restic && command -v rclone && command -v aws")
	probe.Env = []string{"PATH=" + clientsPath()}
	if probe.Run() != nil {
		notChecked(t, "the guide for restic and rclone: they or aws are not installed; E2E_S3_CLIENTS may name the directory of programs")
	}
	withFullPaths := someFiles
	withFullPaths.compare = `diff -r srv/files srv/restored/$PWD/srv/files`
	followBackupGuide(t,
		backupProgram{name: "restic", data: withFullPaths, expired: `[ $(restic list snapshots --no-lock | wc -l) -lt 3 ]`, says: "no errors were found",
			rescued: `export RESTIC_REPOSITORY=srv/rescued; restic check --read-data; restic dump latest $PWD/srv/files/log | cmp - srv/files/log`},
		backupProgram{name: "rclone", data: someFiles, hasConfig: true, expired: `old=$(rclone lsf -R store:$NAME/old); [ -z "$old" ]`, says: "0 differences found"})
}

func TestBackupProgramsForPostgres(t *testing.T) {
	probe := exec.Command("bash", "-ec", `[ -d "$1" ]; command -v aws; unshare --mount setpriv --reuid 65534 bash -ec "$2"`,
		"bash", os.Getenv("E2E_POSTGRES"), "postgres --version; pgbackrest version; barman-cloud-backup --version")
	probe.Env = postgresEnvironment(t, "/nonexistent")
	versions, err := probe.CombinedOutput()
	t.Logf("%s", versions)
	if err != nil {
		notChecked(t, "the guide for pgBackRest and barman-cloud: it needs root, aws, and their packages and PostgreSQL's unpacked in E2E_POSTGRES")
	}
	followBackupGuide(t,
		backupProgram{name: "pgBackRest", data: aDatabase, hasConfig: true, expired: `[ $(pgbackrest info | grep -c 'full backup:') = 2 ]`},
		backupProgram{name: "barman-cloud", data: aDatabase, expired: `[ $(barman-cloud-backup-list $REPO | grep -c ^2) = 2 ]`})
}

// postgresEnvironment finds the unpacked programs, and keeps them from the machine's own PostgreSQL and directories.
func postgresEnvironment(t *testing.T, home string) []string {
	usr := os.Getenv("E2E_POSTGRES") + "/usr"
	servers := must(filepath.Glob(usr + "/lib/postgresql/*/bin"))(t)
	return []string{
		"PATH=" + strings.Join(append(servers, usr+"/bin", clientsPath()), ":"), "PYTHONPATH=" + usr + "/lib/python3/dist-packages",
		"PGHOST=" + home, "PGUSER=postgres", "PGBACKREST_PG1_SOCKET_PATH=" + home, "PGBACKREST_CONFIG=" + home + "/pgbackrest.conf",
		"PGBACKREST_LOG_PATH=" + home, "PGBACKREST_LOCK_PATH=" + home, "PGBACKREST_SPOOL_PATH=" + home,
	}
}

func followBackupGuide(t *testing.T, programs ...backupProgram) {
	c := &s3Cluster{nodes: threeHosts(t, testkit.Build(t, "weedd/daemon/weedd"))}
	c.start(t)
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			t.Run("without a lock", func(t *testing.T) {
				m := newBackupMachine(t, c, p, "plain")
				m.backUpThreeNights()
				m.tryRestore()
				m.restore()
			})
			t.Run("with a lock and an intruder", func(t *testing.T) {
				m := newBackupMachine(t, c, p, "locked")
				m.onMaster(". ./backup.env\n"+m.blocks("Object lock")[0], "enabled, object lock")
				m.backUpThreeNights()
				m.surviveIntruder()
				m.restore()
			})
		})
	}
	stop(t, c.nodes[:]...)
}

// backupMachine is the machine that is backed up. Commands for a master run in its home directory too.
type backupMachine struct {
	*testing.T
	cluster      *s3Cluster
	program      backupProgram
	bucket, home string
	page         string // with this test's names and paths
	env          []string
}

// newBackupMachine makes the bucket, the key and the data.
func newBackupMachine(t *testing.T, c *s3Cluster, p backupProgram, suffix string) *backupMachine {
	home := must(os.MkdirTemp("", "backup"))(t) // only its owner can enter the parent of t.TempDir
	t.Cleanup(func() { check(t, os.RemoveAll(home)) })
	m := &backupMachine{T: t, cluster: c, program: p, bucket: strings.ToLower(p.name) + "-" + suffix, home: home}
	store := c.nodes[withTLS].addr
	m.env = append(c.environment(t), "HOME="+home, "TMPDIR="+home, "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "RCLONE_S3_UPLOAD_CUTOFF=5M")
	if p.data.asNobody {
		check(t, os.WriteFile(filepath.Join(home, "hosts"), fmt.Appendf(nil, "%s %s\n", store, s3Domain), 0o644))
		store = s3Domain
		m.env = append(append(m.env, postgresEnvironment(t, home)...), "no_proxy="+store+","+c.nodes[0].addr)
		t.Cleanup(func() { m.run(`[ ! -e 15/main/postmaster.pid ] || pg_ctl -D 15/main -m immediate stop`) })
	}
	m.page = strings.NewReplacer(
		"web1", m.bucket, "s3.example.org", store, "--min-age 30d", "--min-age 1ms",
		"/srv/", home+"/srv/", "/var/lib/postgresql", home, "/etc/pgbackrest.conf", home+"/pgbackrest.conf",
	).Replace(string(must(os.ReadFile("../../docs/guide/BACKUP-PROGRAMS.md"))(t)))
	check(t, os.WriteFile(filepath.Join(home, "ca.pem"), must(os.ReadFile(c.certificate))(t), 0o644))
	m.onMaster(m.blocks("A bucket and a key")[0], fenced(m.page, "A bucket and a key", "text")[0])
	m.run(p.data.create)
	return m
}

// fenced returns the blocks of one language in a section of a page.
func fenced(page, heading, language string) (blocks []string) {
	_, section, _ := strings.Cut(page, "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

func (m *backupMachine) blocks(heading string) []string { return fenced(m.page, heading, "sh") }

func (m *backupMachine) onMaster(script string, says ...string) {
	m.Helper()
	n := m.cluster.nodes[0]
	m.bash(nil, fmt.Sprintf("weedd() { %q \"$@\" --master %s; }\n%s", n.binary, n.master(), script), says)
}

// run runs a script as the user who makes the backups. PostgreSQL does not run as root.
func (m *backupMachine) run(script string, says ...string) {
	m.Helper()
	var as []string
	if m.program.data.asNobody {
		m.bash(nil, "chown -f 65534 . backup.env", nil)
		as = []string{"setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"}
	}
	m.bash(as, m.program.data.functions+"\n. ~/backup.env\n"+script, says)
}

func (m *backupMachine) bash(as []string, script string, says []string) {
	m.Helper()
	var args []string
	if m.program.data.asNobody { // pgBackRest needs a name for the store
		args = []string{"unshare", "--mount", "sh", "-ec", `mount --bind hosts /etc/hosts; exec "$@"`, "sh"}
	}
	args = append(append(args, as...), "bash", "-euo", "pipefail", "-c", script)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute) // the test's own has ended before the cleanup
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = m.home, m.env, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(m.home, "postgres.log"))
		m.Fatalf("%s\n%v\n%s%s", script, err, out, log)
	}
	for _, text := range says {
		if !strings.Contains(string(out), text) {
			m.Errorf("%s\ndoes not say %q:\n%s", script, text, out)
		}
	}
}

func (m *backupMachine) backUpThreeNights() {
	blocks := m.blocks(m.program.name)
	setUp, nightly := blocks[:len(blocks)-2], blocks[len(blocks)-2]
	last := len(setUp) - 1
	m.run(strings.Join(setUp[:last], "") + m.program.data.restart + setUp[last])
	for range 3 {
		m.run(m.program.data.change + "\n" + nightly)
	}
	m.run(m.program.expired + "\n" + m.program.data.settle)
}

func (m *backupMachine) restore() { m.run(m.restoreAndCompare(), m.program.says) }

func (m *backupMachine) restoreAndCompare() (script string) {
	blocks, data := m.blocks(m.program.name), m.program.data
	return data.stop + blocks[len(blocks)-1] + data.start + data.compare
}

// tryRestore restores a database as the page says for a trial. What that copy does must reach no later restore.
func (m *backupMachine) tryRestore() {
	if play := m.program.data.playWithCopy; play != "" {
		m.run(strings.Replace(m.restoreAndCompare(), "ARCHIVE=on", "ARCHIVE=off", 1) + "\n" + play)
	}
}

// surviveIntruder overwrites and deletes every object with the program's key, and then follows the guide.
func (m *backupMachine) surviveIntruder() {
	stolen := s3Server{T: m.T, url: m.cluster.url(0)}
	must(fmt.Sscanf(string(must(os.ReadFile(filepath.Join(m.home, "backup.env")))(m.T)),
		"export AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n", &stolen.key.AccessKey, &stolen.key.Secret))(m.T)
	owner := s3Server{T: m.T, url: stolen.url, key: signature.Signer{AccessKey: m.cluster.accessKey, Secret: m.cluster.secret}}
	m.onMaster("weedd s3 key set clients --own " + m.bucket)
	var listing struct {
		Version, DeleteMarker []struct{ Key, VersionId string }
	}
	check(m.T, xml.Unmarshal(must(owner.request("GET", "/"+m.bucket+"?versions", nil))(m.T), &listing))
	if len(listing.DeleteMarker) == 0 {
		m.Error("the program has deleted nothing")
	}

	before := time.Now()
	<-time.After(time.Until(before.Truncate(time.Second).Add(time.Second))) // a rewind goes to the end of a second
	for _, v := range listing.Version {
		path := signature.EscapePath("/" + m.bucket + "/" + v.Key)
		for who, s := range map[string]s3Server{"the program's key": stolen, "the owner": owner} {
			if _, err := s.request("DELETE", path+"?versionId="+v.VersionId, nil); err == nil || !strings.Contains(err.Error(), "AccessDenied") {
				m.Errorf("%s deletes a version of %s: %v", who, v.Key, err)
			}
		}
		must(stolen.request("PUT", path, []byte("ransom")))(m.T)
		must(stolen.request("DELETE", path, nil))(m.T)
	}

	m.onMaster(strings.Replace(m.blocks("After an intruder has deleted the backups")[0], "2026-01-31 14:30:00", before.Format(time.RFC3339), 1))
	if _, err := stolen.request("GET", "/"+m.bucket, nil); err == nil {
		m.Error("the stolen secret still works")
	}
	m.onMaster("cat new.env >>backup.env")
	if m.program.hasConfig {
		m.run(m.blocks(m.program.name)[0])
	}
	if m.program.rescued != "" { // it reads the versions of before the attack, whatever has been rewound since
		blocks := m.blocks("If the store has no room for the rewind")
		m.onMaster("NAME=" + m.bucket + "\n" + blocks[0])
		m.run(strings.Replace(blocks[1], "2026-01-31 14:30:00", before.Format(time.DateTime), 1) + m.program.rescued)
	}
}
