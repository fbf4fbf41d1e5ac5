package daemontest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
)

func sharedPolicy(effect, action string) string {
	return fmt.Sprintf(`{"Statement": {"Effect": %q, "Action": "s3:%s", "Resource": "*"}}`, effect, action)
}

func fileOf(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// declaringStaff declares the key ann in the group staff, which may do all but what its policy keep denies.
func declaringStaff(t *testing.T, denied string) func(int, *config.Config) {
	text := fmt.Sprintf("[[policies]]\nname = 'keep'\ndocument = %q\n[[groups]]\nname = 'staff'\nattach = ['readwrite', 'keep']\n", fileOf(t, sharedPolicy("Deny", denied)))
	text += fmt.Sprintf("[[keys]]\nname = 'ann'\nsecret_file = %q\ngroups = ['staff']\n", fileOf(t, "secret-of-ann"))
	return func(i int, c *config.Config) {
		declaring(rootWith("one"), "photos")(i, c)
		c.S3.Declaration = text
	}
}

func (h *s3BackupHost) manage(line string, says ...string) {
	h.t.Helper()
	h.run(0, "s3 "+line+" --master "+h.node().Self.MasterHTTP, says...)
}

// Rule N27.
func TestAChangeOfASharedPolicyHoldsAtEveryMasterAtOnce(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		ann := signerOf("ann", "secret-of-ann")
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 3, declaringStaff(t, "DeleteObject")))}
		everywhere := func(request string, status int) {
			t.Helper()
			for _, n := range h.c.Running() {
				wantS3Status(t, n, ann, request, status)
			}
		}
		everywhere("PUT /photos/a", http.StatusOK)
		everywhere("DELETE /photos/a", http.StatusForbidden)
		h.manage("policy put keep "+fileOf(t, sharedPolicy("Deny", "PutObject")), "was stored")
		everywhere("PUT /photos/a", http.StatusForbidden)
		h.run(1, "s3 explain PutObject photos/a --key ann --master "+h.node().Self.MasterHTTP, "policy keep, which is attached to group staff")
		h.run(1, "s3 policy remove keep --master "+h.node().Self.MasterHTTP, `attached to group "staff"`)
		h.manage("policy detach keep --group staff", "attached to staff: readwrite")
		everywhere("PUT /photos/a", http.StatusOK)
		h.manage("group set staff --remove-members ann", "was changed")
		everywhere("GET /photos/a", http.StatusForbidden)
	})
}

func TestSharedPoliciesAndTermsSurviveARestore(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		ann, reader, lent := signerOf("ann", "secret-of-ann"), signerOf("reader", "secret-of-ann"), signerOf("lent", "secret-of-ann")
		secret := " --secret-file " + fileOf(t, ann.Secret)
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, declaringStaff(t, "DeleteObject")))}
		wantS3Status(t, h.node(), ann, "PUT /photos/a", http.StatusOK)
		h.manage("key access add ann --access-key reader --policy " + fileOf(t, sharedPolicy("Allow", "Get*")) + secret)
		h.manage("key access add ann --access-key lent --expires 10m" + secret)
		h.run(0, h.backupLine()+" --json", `"newer_rights": 3`)
		h.manage("key access add ann --access-key brief --expires 2s"+secret, "access key brief has its end at")
		testkit.Await(t, "an access key that has expired cannot be activated", func() error {
			return h.command(t.Context(), h.c.Dial, "s3 key access activate ann brief --master "+h.c.MasterList()).Want(1, "has expired")
		})
		h.manage("key access remove ann reader")
		h.restore(0, "", "than in the backup, and keep them: ann")

		// A policy that only the declaration has brought gives way to the backup's.
		h.rebuild(declaringStaff(t, "PutBucketPolicy"))
		h.restore(0, "", "The declared policy keep gives way")
		wantS3Status(t, h.node(), ann, "DELETE /photos/a", http.StatusForbidden)
		wantS3Status(t, h.node(), reader, "GET /photos/a", http.StatusOK)
		wantS3Status(t, h.node(), reader, "PUT /photos/a", http.StatusForbidden)
		wantS3Status(t, h.node(), lent, "PUT /photos/b", http.StatusOK)
		testkit.Await(t, "the status warns of the end", func() error {
			if _, out, _ := h.try(t.Context(), "status --master "+h.node().Self.MasterHTTP); !strings.Contains(out, "an access key of key ann is in use, and expires") {
				return fmt.Errorf("it says %s", out)
			}
			return nil
		})
		if end := h.ask(metadata.Query{Secret: &lent.AccessKey}).Key.Terms.Expires; time.Until(end) <= 0 || time.Until(end) > 10*time.Minute {
			t.Errorf("the access key ends at %v", end)
		}

		// A script has added the key and its group again, but with wider rights.
		h.rebuild(declaringStaff(t, "PutBucketPolicy"))
		h.manage("key add other")
		h.manage("key access add ann --access-key reader" + secret)
		h.manage("key access add ann --access-key lent" + secret)
		h.manage("policy detach keep --group staff")
		h.restore(3, "s3://photos", "than in the backup: policy keep, group staff, key ann", "also to what was restored: other")
		h.restore(3, "", "key ann differs from the backup's in its access keys", "--replace-policy keep --replace-group staff --replace-key ann")
		h.restore(0, "--replace-key ann --replace-policy keep --replace-group staff")
		wantS3Status(t, h.node(), reader, "GET /photos/a", http.StatusOK)
		wantS3Status(t, h.node(), reader, "PUT /photos/a", http.StatusForbidden)
		wantS3Status(t, h.node(), ann, "DELETE /photos/a", http.StatusForbidden)
		h.restore(0, "")

		// Somebody else's policy of that name gives no key of the backup its rights.
		h.rebuild(s3BackupSettings)
		h.manage("policy put keep " + fileOf(t, sharedPolicy("Allow", "*")))
		h.restore(3, "", "policy keep is left out", "key ann is restored disabled", "restore with --replace-key ann --replace-policy keep;")
		wantS3Status(t, h.node(), ann, "GET /photos/a", http.StatusForbidden)
		h.restore(0, "--replace-key ann --replace-policy keep")
		wantS3Status(t, h.node(), ann, "GET /photos/a", http.StatusOK)
		wantS3Status(t, h.node(), ann, "DELETE /photos/a", http.StatusForbidden)
	})
}

func TestARestoreNamesWhatAScriptHasBroughtBack(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		ann, moved := signerOf("ann", "the-secret"), signerOf("moved", "the-secret")
		secret := " --secret-file " + fileOf(t, ann.Secret)
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, s3BackupSettings))}
		runScript := func() {
			for _, name := range []string{"ann", "former", "yan", "zoe"} {
				h.manage("key add " + name + " --access-key " + name + secret)
			}
			h.manage("key access add zoe --access-key moved" + secret)
			h.manage("key access add yan --access-key leaked" + secret)
			h.manage("bucket add photos --acl public-read")
			h.manage("key set ann --write photos")
		}
		runScript()
		wantS3Status(t, h.node(), ann, "PUT /photos/a", http.StatusOK)
		h.manage("key remove former")
		h.manage("key access remove zoe moved")
		h.manage("key access add ann --access-key moved" + secret)
		h.manage("key access remove yan leaked")
		h.manage("key access add yan --access-key leaked --secret-file " + fileOf(t, "a-new-secret"))
		h.manage("bucket set photos --acl private")
		h.manage("key set ann --read photos")
		h.manage("key set zoe --request-limit 100")
		h.run(0, h.backupLine())

		h.rebuild(s3BackupSettings)
		runScript()
		h.restore(3, "", "also to what was restored: former", "nothing was restored into bucket photos, because it is public",
			"key yan differs from the backup's in its access keys;", "key zoe differs from the backup's in its access keys and in its limits")
		h.restore(3, "s3://photos/a", "nothing was restored into bucket photos, because it is public")
		wantS3Status(t, h.node(), ann, "GET /photos/a", http.StatusNotFound)
		h.manage("bucket set photos --acl private")
		h.restore(3, "--replace-key ann", "weedd s3 key access remove zoe moved", "may allow more than the backup's, by the right of key ann")
		h.restore(0, "s3:// --replace-key ann --replace-key zoe --replace-key yan --overwrite")
		wantS3Status(t, h.node(), moved, "GET /photos/a", http.StatusOK)
		wantS3Status(t, h.node(), ann, "PUT /photos/a", http.StatusForbidden)
	})
}

func TestARestoreKeepsANewPasswordOfRootAndNamesItsRevokedAccessKey(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, declaring(rootWith("former"), "photos")))}
		h.manage("key add app --access-key app --secret-file " + fileOf(t, "secret"))
		h.run(0, h.backupLine())
		h.rebuild(declaring(rootWith("present"), "photos"))
		h.manage("key add app --access-key app --secret-file " + fileOf(t, "secret"))
		h.manage("key access add declared --access-key revoked --secret-file " + fileOf(t, "secret"))
		h.restore(3, "", "weedd s3 key access remove declared revoked")
		h.manage("key access remove declared revoked")
		h.restore(0, "")
		wantS3Status(t, h.node(), rootWith("present"), "GET /photos", http.StatusOK)
	})
}

func TestARestoreKeepsTheDenialOfAKeyOrSaysThatItCannot(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, s3BackupSettings))}
		h.key = h.c.AddS3Key("app")
		addTemp := func(secret string) {
			h.manage("key add temp --access-key temp --all-buckets read --secret-file " + fileOf(t, secret))
		}
		addTemp("former")
		h.s3("PUT", "/photos", "")
		h.s3("PUT", "/photos/a", "a")
		h.s3("PUT", "/work", "")
		h.s3("PUT", "/photos?policy", `{"Statement": [
			{"Effect": "Deny", "Principal": {"AWS": "temp"}, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"},
			{"Effect": "Allow", "Principal": {"AWS": "temp"}, "Action": "s3:PutObject", "Resource": "arn:aws:s3:::photos/*"}]}`)
		h.run(0, h.backupLine())

		h.rebuild(s3BackupSettings)
		h.restore(3, "s3://photos", "cannot deny key temp")
		h.restore(0, "s3://work --keys")
		wantS3Status(t, h.node(), signerOf("temp", "former"), "GET /photos/a", http.StatusForbidden)

		h.rebuild(s3BackupSettings)
		h.restore(3, "s3://photos", "or again once the key exists")
		addTemp("former")
		h.restore(3, "s3://photos", "by its policy") // its allowance returns only on request
		wantS3Status(t, h.node(), signerOf("temp", "former"), "GET /photos/a", http.StatusForbidden)

		h.rebuild(s3BackupSettings)
		addTemp("present")
		for _, args := range []string{"", "s3://photos --overwrite"} {
			h.restore(3, args, "other keys of their names: temp")
			wantS3Status(t, h.node(), signerOf("temp", "present"), "GET /photos/a", http.StatusForbidden)
			wantS3Status(t, h.node(), signerOf("temp", "present"), "PUT /photos/b", http.StatusForbidden)
		}
		h.restore(0, "--replace-key temp")
		wantS3Status(t, h.node(), signerOf("temp", "former"), "PUT /photos/b", http.StatusOK)
		h.manage("key remove temp", "Removing key temp ends its denials in the policies of these buckets: photos.")
	})
}
