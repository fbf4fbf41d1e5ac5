package config

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const aSecret = `s3c "ret" $x`

// byVariables loads a master without a file.
func byVariables(env ...string) (Loaded, error) {
	return Loader{Env: append(env, "WEEDD_ROLES=master", "WEEDD_ADDRESS=127.0.0.1")}.Load(variables)
}

func writeTemp(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o444); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestEveryWayToDeclareAKeyGivesTheSameAndShowsNoSecret(t *testing.T) {
	t.Parallel()
	file, user := writeTemp(t, "s3-secret.key", "\ufeff"+aSecret+"\r\n"), writeTemp(t, "user", "\ufeffroot\n")
	const key, buckets = "WEEDD_S3_ACCESS_KEY=root", "WEEDD_S3_BUCKETS=aaa:download,bbb"
	for name, env := range map[string][]string{
		"a variable":    {key, buckets, "WEEDD_S3_SECRET_KEY=" + aSecret + "\r"},
		"a file":        {key, buckets, "WEEDD_S3_SECRET_KEY_FILE=" + file, "WEEDD_S3_SECRET_KEY="},
		"a credential":  {key, buckets, "CREDENTIALS_DIRECTORY=" + filepath.Dir(file)},
		"MinIO's":       {"MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=" + aSecret, "MINIO_DEFAULT_BUCKETS=aaa:download;bbb"},
		"MinIO's files": {"MINIO_ROOT_USER_FILE=" + user, "MINIO_ROOT_PASSWORD_FILE=" + file, buckets},
		"both kinds":    {key, buckets, "WEEDD_S3_SECRET_KEY=" + aSecret, "MINIO_ROOT_USER=x", "MINIO_ROOT_PASSWORD=y", "MINIO_DEFAULT_BUCKETS=zzz"},
	} {
		got, err := byVariables(env...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		secret, err := got.S3.ReadSecret()
		if err != nil || secret != aSecret || got.S3.AccessKey != "root" || fmt.Sprint(got.S3.Buckets) != "[aaa:download bbb]" || !got.HasS3() {
			t.Errorf("%s: %+v with the secret %q, %v", name, got.S3, secret, err)
		}
		var shown strings.Builder
		fmt.Fprintf(&shown, "%v %#v", got.Config, got.Config)
		if err := json.NewEncoder(&shown).Encode(got.S3); err != nil {
			t.Fatal(err)
		}
		if err := got.Write(&shown); err != nil || strings.Contains(shown.String(), "s3c") {
			t.Errorf("%s: %v\n%s", name, err, &shown)
		}
	}
}

func TestAFaultyDeclarationIsRefusedWithoutItsSecret(t *testing.T) {
	t.Parallel()
	const key = "WEEDD_S3_ACCESS_KEY=root"
	for want, env := range map[string][]string{
		"WEEDD_S3_ACCESS_KEY: s3.access_key: has no secret, and there is no default":          {key},
		"MINIO_ROOT_USER: s3.access_key: has no secret, and there is no default; set MINIO_R": {"MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD="},
		"s3.access_key: missing, but a secret is given":                                       {"MINIO_ROOT_PASSWORD=s3c"},
		"contradicts WEEDD_S3_SECRET_KEY":                                                     {key, "WEEDD_S3_SECRET_KEY=s3c", "WEEDD_S3_SECRET_KEY_FILE=/a"},
		"s3.secret_key_file: names no file":                                                   {key, "WEEDD_S3_SECRET_KEY_FILE=s3c"},
		"MINIO_ROOT_PASSWORD: A secret must have":                                             {key, "MINIO_ROOT_PASSWORD=s3cü"},
		"names no file; put":                        {"WEEDD_S3_SECRET_KEY_FILE=/s3c" + strings.Repeat("a", 36)},
		"An access key must have":                   {"WEEDD_S3_ACCESS_KEY=a b", "WEEDD_S3_SECRET_KEY=s3c"},
		"/run/secrets/no-such-secret: no such file": {key, "MINIO_ROOT_PASSWORD_FILE=no-such-secret"},
		`MINIO_DEFAULT_BUCKETS: s3.buckets: "aaa:policy" has an unknown policy`: {"MINIO_DEFAULT_BUCKETS=aaa:policy"},
		"s3.admin: is about the key of s3.access_key":                           {"WEEDD_S3_ADMIN=true"},
		`The bucket name "A" must`:                                              {"WEEDD_S3_BUCKETS=A"},
		`"aaa" is listed twice`:                                                 {"WEEDD_S3_BUCKETS=aaa,aaa:public"},
	} {
		if _, err := byVariables(env...); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3c") {
			t.Errorf("%q: %v, want %s", env, err, want)
		}
	}
}

func TestMinIOsVariablesDoNotChangeAFile(t *testing.T) {
	t.Parallel()
	l := onHost("127.0.0.1")
	l.Env = []string{"MINIO_ROOT_USER=root", "MINIO_ROOT_PASSWORD=secret"}
	got, err := l.Parse("weedd.toml", []byte(twoRoles+"[master]\n[volume]\n"))
	if err != nil || got.HasS3() || got.S3.AccessKey != "" || fmt.Sprint(got.S3.Ignored) != "[MINIO_ROOT_USER MINIO_ROOT_PASSWORD]" {
		t.Errorf("%+v, %v", got.S3, err)
	}
}

func TestVariablesStandForTheFileOnlyWithRolesAndWithoutAFile(t *testing.T) {
	t.Parallel()
	const roles = "WEEDD_ROLES=master"
	present := writeTemp(t, "weedd.toml", "")
	missing := present + ".missing"
	for _, c := range []struct {
		named, fallback string
		env             []string
		want            string
	}{
		{"", missing, []string{roles}, variables},
		{"", missing, []string{"WEEDD_DATA=/data"}, missing},
		{"", present, []string{roles}, present},
		{"a.toml", missing, []string{roles}, "a.toml"},
		{"", missing, []string{roles, "WEEDD_CONFIG=b.toml"}, "b.toml"},
	} {
		if got := Locate(c.named, c.fallback, c.env); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestANameMustBeFitForCommandLines(t *testing.T) {
	t.Parallel()
	for name, ok := range map[string]bool{"weedd-0": true, "A_b.example": true, "fd00::1": true, "-x": false, "a b": false, strings.Repeat("a", 101): false} {
		if _, err := byVariables("WEEDD_NAME=" + name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
}
