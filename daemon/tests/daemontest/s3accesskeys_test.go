package daemontest_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

func (h *s3BackupHost) operatorsFile(text string) string {
	path := filepath.Join(h.t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
	return path
}

// addAccessKey gives the key "app" a further access key.
func (h *s3BackupHost) addAccessKey(id string) signature.Signer {
	h.t.Helper()
	h.admin(0, "key access add app --access-key "+id+" --secret-file "+h.operatorsFile("secret-of-"+id))
	return signature.Signer{AccessKey: id, Secret: "secret-of-" + id}
}

// withoutMetadataLeader runs f while the leader of the metadata is dead. f gets a function for commands of weedd s3.
func (h *s3BackupHost) withoutMetadataLeader(f func(admin func(args string, says ...string))) {
	leader := h.metadataLeader()
	leader.Kill()
	h.c.Await("another leader", func() error {
		_, err := h.c.Running()[0].Metadata().Ask(h.t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Summary: new(struct{})})
		return err
	})
	f(func(args string, says ...string) {
		h.t.Helper()
		h.run(0, "s3 "+args+" --master "+h.c.Running()[0].Self.MasterHTTP, says...)
	})
	leader.Start()
	h.c.AwaitReady()
	h.c.AwaitMetadata()
}

func TestASecretChangesWithoutAGapAtEveryMaster(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		thisHour := time.Now().UTC().Format("2006-01-02 15:00-")
		h.wantEverywhere(h.key, http.StatusOK, "")
		h.admin(0, "key access list app", thisHour)
		h.wantOldest("0.4.0", "requests, and a list of their uses")
		h.withoutMetadataLeader(func(admin func(string, ...string)) { admin("key access list app", "not since") })

		// From the second access key on, the uses outlive every master.
		h.wantEverywhere(h.key, http.StatusOK, "")
		second := h.addAccessKey("SECOND")
		time.Sleep(time.Second)
		h.withoutMetadataLeader(func(admin func(string, ...string)) { admin("key access list app", thisHour, "never") })
		leader := h.metadataLeader()
		follower := h.c.Nodes[(slices.Index(h.c.Nodes, leader)+1)%3]
		if status, answer, err := follower.S3(second, http.MethodGet, "/photos/cat", nil); status != http.StatusOK {
			t.Fatal(status, string(answer), err)
		}
		h.withoutMetadataLeader(func(admin func(string, ...string)) {
			if use := h.lastUse("SECOND"); use.At.IsZero() {
				t.Errorf("a read just before its leader died is unknown: %+v", use)
			}
			h.wantEverywhere(h.key, http.StatusOK, "")
			h.wantEverywhere(second, http.StatusOK, "")
		})

		session := h.assumeRole()
		h.wantEverywhere(session, http.StatusOK, "")
		h.withoutMetadataLeader(func(admin func(string, ...string)) {
			admin("key access deactivate app " + h.key.AccessKey)
			h.wantEverywhere(h.key, http.StatusForbidden, "inactive")
			admin("key access activate app " + h.key.AccessKey)
			h.wantEverywhere(h.key, http.StatusOK, "")
			h.wantEverywhere(session, http.StatusBadRequest, "InvalidToken")
			admin("key access remove app " + h.key.AccessKey)
			h.wantEverywhere(h.key, http.StatusForbidden, "InvalidAccessKeyId")
		})
		h.wantEverywhere(h.key, http.StatusForbidden, "InvalidAccessKeyId")
		h.wantEverywhere(second, http.StatusOK, "")
		h.key = second
		h.wantEverywhere(h.assumeRole(), http.StatusOK, "")

		// The limit holds for an access key whose serial has changed.
		h.admin(0, "key set app --request-limit 1")
		h.s3(http.MethodHead, "/photos", "")
		h.admin(0, "key access deactivate app SECOND")
		h.admin(0, "key access activate app SECOND")
		h.s3(http.MethodHead, "/photos", "") // it renews the gateway's cache, and does not count
		h.s3(http.MethodHead, "/photos", "")
		if status, answer, err := h.node().S3(second, http.MethodGet, "/photos", nil); status != http.StatusServiceUnavailable {
			t.Errorf("over the key's limit: %d %s %v", status, answer, err)
		}
	})
}

func (h *s3BackupHost) lastUse(accessKey string) metadata.LastUse {
	answer, err := h.c.Running()[0].Metadata().Ask(h.t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, LastUse: new("")})
	if err != nil {
		h.t.Fatal(err)
	}
	return answer.LastUses[accessKey]
}

func TestAKeyReturnsWithItsAccessKeysAndItsDenials(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.backUp()
		first, inactive := h.key, h.addAccessKey("INACTIVE")
		h.c.Encrypt(daemontest.KeyA)
		h.key = h.addAccessKey("ACTIVE")
		h.admin(0, "key access deactivate app INACTIVE")
		h.admin(0, "key access remove app "+first.AccessKey)
		denial, rootSecret := h.operatorsFile(`{"Statement": {"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "*"}}`), h.operatorsFile("secret-of-root")
		h.admin(0, "key policy put app keep "+denial)
		h.admin(0, "key add root --admin --access-key ROOT --secret-file "+rootSecret)
		h.admin(0, "key policy put root keep "+denial)
		h.admin(0, "encryption status --json", `"secrets": 1`, `"secrets": 3`) // that of INACTIVE is plain
		h.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
		sealed, _, err := keyring.ResealSecrets(t.Context(), h.node().Metadata())
		if uses := h.summary().KeysInUse; err != nil || sealed != 4 || len(uses) != 1 || uses.Of(daemontest.KeyB.ID()).Secrets != 4 {
			t.Fatalf("%d secrets were resealed, %v; in use: %+v", sealed, err, uses)
		}
		h.backUp()
		if formats := h.runFormats(); formats["1"] != "weedd-run 3" || formats["2"] != "weedd-run 5" {
			t.Errorf("the formats are %v", formats)
		}
		wantAsSaved := func() {
			t.Helper()
			h.wantEverywhere(h.key, http.StatusOK, "")
			h.wantEverywhere(first, http.StatusForbidden, "InvalidAccessKeyId")
			h.wantEverywhere(inactive, http.StatusForbidden, "inactive")
			if status, answer, err := h.node().S3(h.key, http.MethodDelete, "/photos/cat", nil); status != http.StatusForbidden {
				t.Errorf("a denied deletion: %d %s %v", status, answer, err)
			}
			h.admin(0, "key list", "key root is an admin key")
		}
		wantAsSaved()

		h.c.KillAll() // an hour of a running cluster would cost seconds
		time.Sleep(time.Hour)
		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.c.Encrypt(daemontest.KeyA)
		h.restore(0, keyFile(t, daemontest.KeyB))
		h.admin(0, "key access list app", "not since")
		wantAsSaved()

		later := h.addAccessKey("LATER")
		h.admin(0, "key policy remove app keep")
		h.restore(0, "s3:// --replace-key app"+keyFile(t, daemontest.KeyB))
		h.wantEverywhere(later, http.StatusForbidden, "InvalidAccessKeyId")
		wantAsSaved()

		h.admin(0, "key remove root")
		h.admin(0, "key add root --access-key ROOT --secret-file "+rootSecret)
		h.restore(3, "s3://"+keyFile(t, daemontest.KeyB), "key root differs from the backup's in its policies")
	})
}

func TestWhatIsNewOfKeysWaitsForAllMasters(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newStoreOfFirstVersion(t, 1)
		denial := h.operatorsFile(`{"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}}`)
		for _, args := range []string{"key add root --admin", "key access add app", "key access remove app AKapp", "key policy put app none " + denial} {
			if out := h.command(t.Context(), h.c.Dial, "s3 "+args+" --master "+h.c.MasterList()); out.Exit == 0 {
				t.Errorf("%s: %+v", args, out)
			}
		}
		_, err := h.node().Metadata().Do(t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, SetAccessKey: &metadata.SetAccessKey{Key: "app", ID: "AKapp", Inactive: true}})
		if _, waits := errors.AsType[*cluster.UpgradeError](err); !waits {
			t.Error(err)
		}
		h.wantEverywhere(h.key, http.StatusOK, "")
		h.upgrade()
		h.admin(1, "key set app --admin", "cannot become")
		h.admin(1, "key policy put app none "+h.operatorsFile("{"))
		h.wantOldest("0.3.0", "refused commands")
		if out := h.command(t.Context(), h.c.Dial, "s3 key access add app --master "+h.c.MasterList()); out.Want(0, "warning: this rules out") != nil {
			t.Errorf("%+v", out)
		}
	})
}
