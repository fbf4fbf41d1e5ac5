package daemontest_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
)

const idleDenial = `{"Statement": {"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::photos"}}`

func TestAStoredRestoredOrDeclaredDenialWithoutEffectIsNamed(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		const stored, warning = "a stored policy has a denial without effect", `Policy "keep": Statement 1 has a denial that no request can meet`
		h := newS3BackupHost(t, 1)
		const partial = `{"Statement": {"Effect": "Deny", "Action": ["s3:DeleteObject", "s3:DeleteBucket"], "Resource": "arn:aws:s3:::photos"}}`
		h.admin(0, "key policy put app keep "+h.operatorsFile(partial), "got the policy", "does not deny s3:DeleteObject")
		h.admin(1, "key policy put app keep "+h.operatorsFile(idleDenial), warning)
		h.do(metadata.Command{PutKeyPolicy: &metadata.PutKeyPolicy{Key: "app", Policy: metadata.KeyPolicy{Name: "keep", Text: idleDenial}}}) // as 0.5.0 has
		h.admin(0, "key policy put app keep "+h.operatorsFile(idleDenial), "already", warning)
		h.admin(0, "key policy list app", warning)

		h.c.Expect(stored)
		n := h.node()
		n.Stop()
		n.Start()
		h.c.AwaitReady()
		testkit.AwaitTrue(t, stored, func() bool { return strings.Contains(n.Log(), "weedd s3 key policy put app keep FILE") })

		h.backUp()
		h.rebuild(s3BackupSettings)
		h.restore(0, "", `warning: Key "app"`, warning)

		h.c.Expect(stored)
		h.c.Expect("a part of a declared policy has no effect")
		n = h.node()
		n.Stop()
		n.Config.S3.Declaration = fmt.Sprintf("[[keys]]\nname = 'shop'\nsecret_file = %q\npolicies.keep = '%s'\n", h.operatorsFile("secret"), idleDenial)
		n.Start()
		h.c.AwaitReady()
		wantS3Status(t, n, signerOf("shop", "secret"), "GET /", http.StatusOK)
		if !strings.Contains(n.Log(), "weedd s3 key policy put shop keep FILE") {
			t.Errorf("the log lacks the declared key:\n%s", n.Log())
		}
	})
}

func TestANewDeclaredSecretNamesTheAccessKeysThatStillWork(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, func(i int, c *config.Config) {
			declaring(rootWith("one"))(i, c)
			c.S3.Admin = true
		}))}
		for _, id := range []string{"THIEF", "-DASH", "INACTIVE"} {
			h.do(metadata.Command{AddAccessKey: &metadata.AddAccessKey{Key: "declared", AccessKey: metadata.AccessKey{ID: id, Secret: "stolen"}}})
		}
		h.admin(0, "key access deactivate declared INACTIVE")

		h.c.Expect("another of its access keys still works")
		restartDeclaring(h.c, 0, rootWith("two"))
		n := h.node()
		wantS3Status(t, n, signerOf("THIEF", "stolen"), "GET /", http.StatusOK)
		advice := regexp.MustCompile(`admin=true command="weedd s3 key access remove (.*?)"`).FindAllStringSubmatch(n.Log(), -1)
		if len(advice) != 2 {
			t.Fatalf("the log has %q:\n%s", advice, n.Log())
		}
		for _, command := range advice {
			h.run(0, "s3 key access remove --master "+n.Self.MasterHTTP+" "+command[1], "was removed")
		}
		wantS3Status(t, n, signerOf("THIEF", "stolen"), "GET /", http.StatusForbidden)
		wantS3Status(t, n, signerOf("-DASH", "stolen"), "GET /", http.StatusForbidden)
		wantS3Status(t, n, rootWith("two"), "GET /", http.StatusOK)
	})
}

func TestKeysThatOutgrowAMessageAreListedAndRestoredAtAMasterThatDoesNotLead(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		const count = 210
		h := newS3BackupHost(t, 3)
		var tags []metadata.Pair
		for i := range 50 {
			tags = append(tags, metadata.Pair{Name: strings.Repeat(string(rune(0x1f600+i)), 128), Value: strings.Repeat("\U0001f600", 256)})
		}
		for i := range count {
			h.do(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: fmt.Sprint("user", i), AccessKey: fmt.Sprint("AK", i), Secret: "secret", Tags: tags}}})
		}
		follower := h.c.Nodes[0]
		if follower == h.metadataLeader() {
			follower = h.c.Nodes[1]
		}
		there := " --master " + follower.Self.MasterHTTP
		h.run(0, "s3 encryption status"+there)
		h.run(0, "backup /b"+there)
		h.do(metadata.Command{DeleteKey: new("user99")})
		h.run(0, "restore /b --keys"+there)
		h.run(0, "s3 key list"+there, "user0 ", "user99 ")
	})
}
