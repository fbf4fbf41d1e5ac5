package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const denial = `{"Statement": [{"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::photos/${aws:username}/*"}]}`

// declarationDir returns a directory with a secret and a policy.
func declarationDir(t *testing.T) string {
	t.Helper()
	dir := filepath.Dir(writeTemp(t, "app.key", aSecret+"\n"))
	if err := os.WriteFile(filepath.Join(dir, "keep.json"), []byte(denial), 0o444); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestADeclarationIsAFileOrItsText(t *testing.T) {
	t.Parallel()
	dir := declarationDir(t)
	const text = `[[keys]]
name = "App.1"
secret_file = "DIR/app.key"
write = ["photos", "my.logs"]
policies."Keep.All" = "DIR/keep.json"
policies.inline = '''` + denial + `'''
[[buckets]]
name = "my.logs"
versioning = true
cors = [{origins = ["*"], methods = ["GET"]}]
`
	file := filepath.Join(dir, "s3.toml")
	if err := os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(text, "DIR/", "")), 0o444); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{file, strings.ReplaceAll(text, "DIR", dir)} {
		env := []string{"WEEDD_S3_DECLARATION=" + value, "WEEDD_S3_BUCKETS=photos"}
		cfg, err := byVariables(env...)
		if err != nil || !DeclaresKey(env) {
			t.Fatal(err, DeclaresKey(env))
		}
		d, err := cfg.S3.ReadDeclaration()
		if err != nil {
			t.Fatal(err)
		}
		key, bucket := d.Keys[0], d.Buckets[1]
		if key.Name != "App.1" || key.Secret != aSecret || key.Policies["Keep.All"] != denial || key.Policies["inline"] != denial || !bucket.Versioning || len(bucket.CORS) != 1 {
			t.Errorf("%+v", d)
		}
	}
}

func TestAMistakeInADeclarationIsNamedWithoutASecret(t *testing.T) {
	t.Parallel()
	file := filepath.Join(declarationDir(t), "s3.toml")
	const app, logs = "[[keys]]\nname = 'app'\nsecret_file = 'app.key'\n", "[[buckets]]\nname = 'logs'\n"
	for text, want := range map[string]string{
		app + "secret = 's3c'":                                 "line 4: unknown field secret; a key has name, access_key, secret_file,",
		app + "secret = s3c":                                   "line 4 is not valid TOML",
		"[[users]]":                                            "unknown field users; each field belongs below [[keys]]",
		logs + "cors = [{origin = ['*']}]":                     "unknown field origin; a bucket has name,",
		app + "read = 'photos'":                                "line 4 has the wrong kind of value",
		"[keys.app]\nadmin = true":                             "line 1",
		app + "read = ['fotos']":                               `key "app": the bucket "fotos" is not declared`,
		app + app:                                              `key "app": is declared twice`,
		app + "access_key = 'root'":                            `another declared key has the access key "root"`,
		app + "[[keys]]\naccess_key = 'app'":                   `another declared key has the access key "app"`,
		app + "request_limit = -1":                             "A request limit must be",
		app + "policies.p = '{\"Statement\"'":                  `key "app": Policy "p"`,
		app + "policies.p = 'kept.json'":                       `policy "p" is neither JSON nor a file`,
		"[[keys]]\nname = 'declared'":                          "the name of the key of s3.access_key",
		"[[keys]]\nname = 'app'":                               "has no secret",
		"[[keys]]\nname = 'app'\nsecret_file = 's3c'":          `key "app": secret_file: no such file`,
		"[[keys]]\nname = 'a b'\nsecret_file = 'app.key'":      "The name of a key must",
		"[[buckets]]\nname = 'photos'":                         `bucket "photos": is declared twice`,
		"[[buckets]]\nname = 'A'":                              `The bucket name "A" must`,
		logs + "expect_every = '24'":                           `expect_every: "24" has no unit`,
		logs + "expect_every = '24s'":                          "must be from 1m to 1000d",
		logs + "expect_prefix = 'snapshots/'":                  "needs a time",
		logs + "anonymous = 'read'":                            "none, download, upload or public",
		logs + "cors = [{origins = ['*']}]":                    "CORS rule 1 needs origins and methods",
		logs + "cors = [{origins = ['*'], methods = ['get']}]": `"get" is not GET`,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := S3{AccessKey: "root", SecretKey: aSecret, Buckets: []string{"photos"}, Declaration: file}.ReadDeclaration()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3c") {
			t.Errorf("%s\n%v\nwant %s", text, err, want)
		}
	}
}

func TestDeclaredBucketsFollowTheSettingLikeMinIO(t *testing.T) {
	t.Parallel()
	for _, setting := range []bool{false, true} {
		d, err := S3{Buckets: []string{"listed"}, LikeMinIO: setting}.ReadDeclaration()
		if err != nil || d.LikeMinIO != setting || d.Buckets[0].LikeMinIO != nil {
			t.Errorf("with %t, the declaration is %+v; %v", setting, d, err)
		}
	}
}
