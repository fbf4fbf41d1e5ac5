package backupcmd

import (
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"weedd/daemon/backup"
	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/volume/base/textfile"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

func privateFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestAddressesOfBuckets(t *testing.T) {
	t.Parallel()
	env := command.Env{Environ: []string{"AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret"}}
	for address, want := range map[string]string{
		"/mnt/s3:backup":                     "a directory",
		"./https://h/b":                      "a directory",
		"https://h/b":                        `https://h "b" ""`,
		"HTTP://[::1]:9000/b/my%20site/one/": `http://[::1]:9000 "b" "my site/one"`,
		"s3://b/p":                           "write https://HOST/b/p,",
		"s3:https://h/b":                     "is written as https://HOST/BUCKET",
		"gs://b/p":                           "is written as https://HOST/BUCKET",
		"https:/h/b":                         "is written as https://HOST/BUCKET",
		"https://h/":                         "is written as https://HOST/BUCKET",
		"https://h/b/../c":                   "is written as https://HOST/BUCKET",
		"https://a.b.s3.eu-west-1.amazonaws.com/p": "write https://s3.eu-west-1.amazonaws.com/a.b/p",
		"https://key:hush/hush@h/b":                "credentials come from",
		"s3://key:hush@b":                          "credentials come from",
		"https://h/b?secret=hush":                  "credentials come from",
	} {
		got := "a directory"
		if p, err := parsePlace(env, address, command.BackupFlags{}); err != nil {
			got = err.Error()
		} else if p.bucket != nil {
			got = fmt.Sprintf("%s %q %q", p.bucket.Endpoint, p.bucket.Bucket, p.bucket.Prefix)
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}

func TestWhereCredentialsComeFrom(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	privateFile(t, dir+"/.aws/credentials", "[default]\naws_access_key_id=home\naws_secret_access_key=h\n")
	file := privateFile(t, dir+"/file", "\ufeff# mine\r\n[default]\r\naws_access_key_id = first\r\naws_secret_access_key = a=#;b \r\n#aws_access_key_id = old\r\n"+
		"[far]\r\nAWS_ACCESS_KEY_ID = second\r\naws_secret_access_key = s\r\naws_session_token = t\r\nregion = r\r\ns3 =\r\n  addressing_style = virtual\r\n")
	styles := privateFile(t, dir+"/styles", strings.Repeat("[other]\naws_session_token = "+strings.Repeat("t", 1000)+"\n", 100)+
		"[quoted]\naws_access_key_id = \"k\"\naws_secret_access_key = \"s #1\"\nregion = 'r'\naddressing_style = \"virtual\"\n"+
		"[commented]\naws_access_key_id = k  # nightly\naws_secret_access_key = s#1 ; of May\nregion = r # near\n"+
		"\ufeff[odd]\naws_access_key_id = k\naws_secret_access_key = \"s #1\"\n")
	open := privateFile(t, dir+"/open", "")
	if err := os.Chmod(open, 0o644); err != nil {
		t.Fatal(err)
	}
	const variables = "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=hush "
	for _, c := range []struct{ environ, flag, want string }{
		{"", "", "home h   false"},
		{variables + "AWS_SESSION_TOKEN=t AWS_DEFAULT_REGION=d", "", "env hush t d false"},
		{variables, file, "first a=#;b   false"},
		{"AWS_PROFILE=far", file, "second s t r true"},
		{"AWS_PROFILE=far AWS_REGION=mine", file, "second s t mine true"},
		{"AWS_PROFILE=quoted", styles, "k s #1  r true"},
		{"AWS_PROFILE=commented", styles, "k s#1  r false"},
		{"AWS_PROFILE=odd", styles, `k "s #1"   false`},
		{`AWS_ACCESS_KEY_ID="k" AWS_SECRET_ACCESS_KEY="s"`, "", "k s   false"},
		{"AWS_PROFILE=near", file, "needs a line [near]"},
		{"AWS_SECRET_ACCESS_KEY=hush", "", "set both"},
		{"", dir + "/missing", "the bucket needs credentials"},
		{"", open, "give it mode 600"},
	} {
		o, err := bucketOptions(command.Env{Environ: append(strings.Fields(c.environ), "HOME="+dir)}, "https://h/b", command.BackupFlags{Credentials: c.flag})
		got := fmt.Sprintf("%s %s %s %s %v", o.AccessKey, o.SecretKey, o.SessionToken, o.Region, o.VirtualHost)
		if err == nil && got != c.want || err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hush")) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
	o, err := bucketOptions(command.Env{Environ: []string{"AWS_SHARED_CREDENTIALS_FILE=" + file}}, "https://h/b", command.BackupFlags{})
	if o.AccessKey != "first" {
		t.Errorf("the shared file gives %q, %v", o.AccessKey, err)
	}
}

func TestTheAdviceForAnUnknownAuthorityWorks(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(new(buckettest.Server))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca := privateFile(t, t.TempDir()+"/ca", textfile.EncodeCertificates(server.Certificate()))
	for _, c := range []struct{ variable, flag, secret, want string }{
		{"", "", buckettest.Secret, "name that with --ca FILE"},
		{"/missing", ca, buckettest.Secret, "<nil>"},
		{ca, "", buckettest.Secret, "<nil>"},
		{ca, "", `"` + buckettest.Secret + `"`, "the secret key is wrong; it has quotes around it"},
	} {
		env := command.Env{Environ: []string{"AWS_ACCESS_KEY_ID=" + buckettest.Reader, "AWS_SECRET_ACCESS_KEY=" + c.secret, "AWS_CA_BUNDLE=" + c.variable}}
		p, err := parsePlace(env, server.URL+"/"+buckettest.Bucket, command.BackupFlags{CA: c.flag})
		if err == nil {
			err = p.connect(t.Context(), io.Discard)
			p.Close()
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestCommandsOnAnEncryptedBackup(t *testing.T) {
	t.Parallel()
	newKeyFile := func() (path, secret string) {
		identity, err := age.GenerateHybridIdentity()
		if err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprintf("\ufeff# public key: %s\r\n%s\r\n", identity.Recipient(), identity)
		return privateFile(t, filepath.Join(t.TempDir(), "key"), text), identity.String()
	}
	right, secret := newKeyFile()
	wrong, _ := newKeyFile()
	public := privateFile(t, filepath.Join(t.TempDir(), "public"), "age1public\n")
	keys, err := readKeys(right)
	if err != nil {
		t.Fatal(err)
	}
	fs := faultfs.New(1)
	session, err := backup.Create(fs, "/b", keys...)
	if err != nil {
		t.Fatal(err)
	}
	w, err := session.BeginRun(nil)
	if err == nil {
		_, err = w.Commit(backup.Run{Cluster: "c", Began: time.Now()})
	}
	if err != nil || session.Close() != nil {
		t.Fatal(err)
	}
	run := func(wantExit int, line, says string) {
		t.Helper()
		var out strings.Builder
		root := clitest.Root(Commands())
		root.SetArgs(strings.Fields(line))
		root.SetOut(&out)
		root.SetErr(&out)
		err := root.ExecuteContext(command.WithEnv(t.Context(), command.Env{FS: fs}))
		said := fmt.Sprint(&out, err)
		if command.ExitCode(err) != wantExit || !strings.Contains(said, says) || strings.Contains(said, secret) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", line, command.ExitCode(err), wantExit, says, said)
		}
	}
	for _, line := range []string{"backup list /b", "backup check /b", "backup prune /b --keep-last 1", "restore /b 3,01637037d6 -o -"} {
		run(1, line, "--age-key: /b is encrypted, and needs")
		run(1, line+" --age-key "+wrong, "/b is encrypted with the key")
	}
	run(2, "backup /b --age-key "+public, "as age-keygen -o FILE writes it")
	run(2, "backup /b --age-key "+secret, "not the key")
	run(2, "backup /b --age-key #comment"+secret, "not the key")
	run(2, "restore /b --encryption-key "+strings.Repeat("ab", 32), "not the key")
	run(2, "backup /b --age-key=", "is empty")
	run(2, "backup /b --credentials "+right, "names a directory")
	run(2, "backup /b --keep-last 0", "no rule says")
	run(2, "restore s3://photos", "s3:// names what to restore")
	run(2, "restore s3://photos https://h/b", "the backup comes first")
	run(0, "backup list /b --age-key "+right, "complete")
	run(0, "backup prune /b --keep-last 1 --age-key "+right, "removed 0 backups of 1")
	fs.Flip("/b/weedd-backup", 30)
	run(3, "backup check /b --age-key "+right, "weedd backup /b --age-key "+right+" --verify")
}

func TestAdviceHasTheFlagsThatOpenTheBackup(t *testing.T) {
	t.Parallel()
	opt := restoreOptions{dir: "https://h/b", place: command.BackupFlags{AgeKey: "my key", Credentials: "c", CA: "a"}}
	for words, want := range map[string]string{
		"restore https://h/b -": "weedd restore https://h/b - --age-key 'my key' --credentials c --ca a",
		"readonly --undo 7":     "weedd readonly --undo 7",
	} {
		if got := opt.CommandLine(newRestoreCommand(), strings.Fields(words)...); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestASpoolThatIsALinkIsRefused(t *testing.T) {
	t.Parallel()
	env := command.Env{FS: vfs.OS{}, Environ: []string{"TMPDIR=" + t.TempDir()}}
	if err := os.Symlink(t.TempDir(), spoolOf(env)); err != nil {
		t.Fatal(err)
	}
	if err := claimSpool(env); err == nil {
		t.Error("a link is accepted")
	}
}

func TestOnlyADirectoryOfTheSystemDiskMayLackItsMount(t *testing.T) {
	t.Parallel()
	if root, _ := vfs.MountOf("/"); root.Point == "" {
		t.Skip("this system does not list its mounts")
	}
	for name, want := range map[string]bool{"/": true, "/proc": false, ".": false, t.TempDir(): false} {
		if got := (&place{name: name, fs: vfs.OS{}}).mayLackMount(); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
