package daemontest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
)

func rootWith(secret string) signature.Signer {
	return signature.Signer{AccessKey: "root", Secret: secret}
}

// declaring returns the settings of a master that declares a key and buckets.
func declaring(key signature.Signer, buckets ...string) func(int, *config.Config) {
	return func(i int, c *config.Config) {
		s3BackupSettings(i, c)
		c.S3.AccessKey, c.S3.SecretKey, c.S3.Buckets = key.AccessKey, config.Secret(key.Secret), buckets
	}
}

func wantS3Status(t *testing.T, n *daemontest.Node, key signature.Signer, request string, want int) {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	if status, answer, err := n.S3(key, method, target, nil); status != want {
		t.Errorf("%s by %s with %s: %d %.200s %v, want %d", request, key.AccessKey, key.Secret, status, answer, err, want)
	}
}

// restartDeclaring restarts a node with another declaration.
func restartDeclaring(c *daemontest.Cluster, i int, key signature.Signer, buckets ...string) {
	n := c.Nodes[i]
	n.Stop()
	declaring(key, buckets...)(i, &n.Config)
	n.Start()
	c.AwaitReady()
}

func TestTheFirstRequestFindsTheDeclaredKeyAndBuckets(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		c, key := daemontest.New(t), rootWith("first-secret")
		n := c.Add(1, declaring(key, "private", "site:download", "inbox:upload", "wall:public"), func(_ int, c *config.Config) { c.Limits.Hold = config.Default().Limits.Hold })
		wantS3Status(t, n, key, "PUT /private/a", http.StatusOK)
		for bucket, want := range map[string][2]int{"private": {403, 403}, "site": {200, 403}, "inbox": {403, 200}, "wall": {200, 200}} {
			wantS3Status(t, n, key, "PUT /"+bucket+"/a", http.StatusOK)
			for i, method := range []string{"GET", "PUT"} {
				req, _ := http.NewRequest(method, "http://"+n.Self.S3HTTP+"/"+bucket+"/a", nil)
				res, err := c.HTTP.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				res.Body.Close()
				if res.StatusCode != want[i] {
					t.Errorf("%s in %s without a key: %d, want %d", method, bucket, res.StatusCode, want[i])
				}
			}
		}
		if strings.Contains(n.Log(), key.Secret) {
			t.Error("the log has the secret")
		}

		c.Expect("a bucket has another policy than declared")
		restartDeclaring(c, 0, key, "site")
		testkit.AwaitTrue(t, "a warning that the bucket is still open", func() bool { return strings.Contains(n.Log(), "another policy than declared") })
	})
}

func TestADeclarationIsAppliedOnceWhicheverMasterRestarts(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		one, two := rootWith("one"), rootWith("two")
		c := daemontest.Start(t, 3, declaring(one, "kept", "gone"))
		first := c.Nodes[0]
		answer, err := first.Metadata().Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Summary: &struct{}{}})
		if err != nil || answer.Summary.Keys != 1 || answer.Summary.Buckets != 2 {
			t.Fatalf("the ready cluster has %+v, %v", answer.Summary, err)
		}
		wantS3Status(t, first, one, "DELETE /gone", http.StatusNoContent)

		restartDeclaring(c, 1, two, "kept", "gone", "new")
		c.Expect("a declared secret has no effect")
		restartDeclaring(c, 0, one, "kept", "gone")
		testkit.AwaitTrue(t, "a warning of the older secret", func() bool {
			return regexp.MustCompile("WARN.*a declared secret has no effect").MatchString(first.Log())
		})
		wantS3Status(t, first, one, "HEAD /kept", http.StatusForbidden)
		wantS3Status(t, first, two, "HEAD /new", http.StatusOK)
		wantS3Status(t, first, two, "HEAD /gone", http.StatusNotFound)

		if _, err := first.Metadata().Do(t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, DeleteKey: new("declared")}); err != nil {
			t.Fatal(err)
		}
		restartDeclaring(c, 1, two, "kept", "newer")
		wantS3Status(t, first, two, "HEAD /kept", http.StatusForbidden)
	})
}

func TestTheOnlyMasterTakesBackADeclaredSecret(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		one, two := rootWith("one"), rootWith("two")
		c := daemontest.Start(t, 1, declaring(one, "photos"))
		c.Encrypt(daemontest.KeyA)
		for _, turn := range [][2]signature.Signer{{two, one}, {one, two}, {two, one}} {
			declared, withdrawn := turn[0], turn[1]
			restartDeclaring(c, 0, declared, "photos")
			wantS3Status(t, c.Nodes[0], declared, "HEAD /photos", http.StatusOK)
			wantS3Status(t, c.Nodes[0], withdrawn, "HEAD /photos", http.StatusForbidden)
		}
	})
}

// S3 begins only once all masters have it, and a rolling restart waits for each.
func TestADeclarationDoesNotStopARollingRestartThatTurnsS3On(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		c, key := daemontest.Start(t, 3), rootWith("one")
		for i := range c.Nodes {
			restartDeclaring(c, i, key, "photos")
		}
		wantS3Status(t, c.Nodes[0], key, "HEAD /photos", http.StatusOK)
	})
}

func TestARestoreIntoADeclaredStore(t *testing.T) {
	one, two := rootWith("one"), rootWith("two")
	app := signature.Signer{AccessKey: "AKapp", Secret: "secret-of-app"}
	rotate := metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "declared", AccessKey: "root", Secret: "two", AllBuckets: rights.Own}, Replace: true}}
	for name, c := range map[string]struct {
		before   *metadata.Command // the backup
		declared signature.Signer
		works    []signature.Signer
		fails    signature.Signer
	}{
		"the same key":        {nil, one, []signature.Signer{app, one}, two},
		"a newer secret":      {nil, two, []signature.Signer{app, two}, one},
		"a removed key":       {&metadata.Command{DeleteKey: new("declared")}, one, []signature.Signer{app}, one},
		"a rotated key":       {&rotate, one, []signature.Signer{app, two}, one},
		"another key's place": {nil, app, []signature.Signer{app, one}, two},
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, declaring(one, "gone")))}
				h.key = h.c.AddS3Key("app")
				h.s3("PUT", "/photos", "")
				h.s3("PUT", "/photos/a", "a cat")
				wantS3Status(t, h.node(), one, "DELETE /gone", http.StatusNoContent)
				if c.before != nil {
					h.do(*c.before)
				}
				h.run(0, "backup /b --master "+h.node().Self.MasterHTTP)

				h.rebuild(declaring(c.declared, "photos", "gone", "new"))
				wantS3Status(t, h.node(), c.declared, "PUT /new/early", http.StatusOK)
				says := []string{"so removed here too", "bucket gone"}
				if c.before == &rotate {
					says = append(says, "declares for key declared no longer works")
				}
				h.restore(0, "", says...)
				h.c.Expect("a declared secret has no effect")
				restartDeclaring(h.c, 0, c.declared, "photos", "gone", "new")
				for _, key := range c.works {
					wantS3Status(t, h.node(), key, "GET /photos/a", http.StatusOK)
				}
				wantS3Status(t, h.node(), c.fails, "GET /photos/a", http.StatusForbidden)
				wantS3Status(t, h.node(), app, "HEAD /gone", http.StatusNotFound)

				if c.before != nil && c.before.DeleteKey != nil { // a store without any key gets them back
					return
				}
				h.do(metadata.Command{DeleteKey: new("app")})
				h.restore(0, "", "left out")
				wantS3Status(t, h.node(), app, "GET /photos/a", http.StatusForbidden)
			})
		})
	}
}

func TestTheBackupsSecretReturnsAfterARestoreUnderAnother(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		usual, temporary := rootWith("one"), rootWith("two")
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, declaring(usual, "photos")))}
		wantS3Status(t, h.node(), usual, "PUT /photos/a", http.StatusOK)
		h.run(0, "backup /b --master "+h.node().Self.MasterHTTP)
		h.rebuild(declaring(temporary))
		wantS3Status(t, h.node(), temporary, "GET /", http.StatusOK)
		h.restore(0, "")
		wantS3Status(t, h.node(), usual, "GET /photos/a", http.StatusForbidden)

		restartDeclaring(h.c, 0, usual, "photos")
		wantS3Status(t, h.node(), usual, "GET /photos/a", http.StatusOK)
		wantS3Status(t, h.node(), temporary, "GET /photos/a", http.StatusForbidden)
	})
}

func TestASecretThatHasReturnedSinceTheBackupOutlastsTheRestore(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		usual, between := rootWith("one"), rootWith("two")
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, declaring(usual, "photos")))}
		wantS3Status(t, h.node(), usual, "PUT /photos/a", http.StatusOK)
		restartDeclaring(h.c, 0, between, "photos")
		wantS3Status(t, h.node(), between, "GET /photos/a", http.StatusOK)
		h.run(0, "backup /b --master "+h.node().Self.MasterHTTP)
		h.rebuild(declaring(usual))
		wantS3Status(t, h.node(), usual, "GET /", http.StatusOK)
		h.restore(0, "")
		wantS3Status(t, h.node(), usual, "GET /photos/a", http.StatusOK)
		wantS3Status(t, h.node(), between, "GET /photos/a", http.StatusForbidden)

		restartDeclaring(h.c, 0, between, "photos")
		wantS3Status(t, h.node(), between, "GET /photos/a", http.StatusOK)
	})
}

// declaringKeys returns the settings of a master with s3.declaration. Each key may write photos, and delete nothing there.
func declaringKeys(t *testing.T, admin bool, keys ...signature.Signer) func(int, *config.Config) {
	text := "[[buckets]]\nname = 'photos'\nversioning = true\ncors = [{origins = ['*'], methods = ['GET']}]\n"
	for _, key := range keys {
		file := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(file, []byte(key.Secret), 0o600); err != nil {
			t.Fatal(err)
		}
		text += fmt.Sprintf("[[keys]]\nname = %q\nsecret_file = %q\nadmin = %t\nwrite = ['photos']\n", key.AccessKey, file, admin)
		text += `policies.keep = '{"Statement": [{"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "*"}]}'` + "\n"
	}
	return func(i int, c *config.Config) {
		declaring(rootWith("one"))(i, c)
		c.S3.Admin, c.S3.Declaration = admin, text
	}
}

func wantAdminKeys(t *testing.T, n *daemontest.Node, want ...string) {
	t.Helper()
	answer, err := n.Metadata().Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, ListKeys: &struct{}{}})
	var got []string
	for _, key := range answer.Keys {
		if key.Admin {
			got = append(got, key.Name)
		}
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the admin keys are %q, want %q; %v", got, want, err)
	}
}

func signerOf(name, secret string) signature.Signer {
	return signature.Signer{AccessKey: name, Secret: secret}
}

func TestDeclaredKeysComeWithTheirPoliciesAndNeverPromoteAKey(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		app, rotated, late := signerOf("app", "one"), signerOf("app", "two"), signerOf("late", "one")
		c := daemontest.Start(t, 1, declaringKeys(t, false, app))
		n := c.Nodes[0]
		wantS3Status(t, n, app, "PUT /photos/a", http.StatusOK)
		wantS3Status(t, n, app, "DELETE /photos/a", http.StatusForbidden)
		wantS3Status(t, n, rootWith("one"), "GET /photos?cors", http.StatusOK)
		if _, answer, _ := n.S3(rootWith("one"), "GET", "/photos?versioning", nil); !strings.Contains(string(answer), "Enabled") {
			t.Errorf("the versioning is %s", answer)
		}

		c.Expect("s3.admin has no effect")
		c.Expect("a key has other rights or policies than declared")
		c.Expect("the declared key or buckets cannot be added yet")
		c.AddS3Key("taken")
		n.Stop()
		declaringKeys(t, true, rotated, signerOf("AKtaken", "one"), late)(0, &n.Config)
		n.Start()
		c.AwaitReady()
		wantS3Status(t, n, app, "GET /photos/a", http.StatusForbidden)
		wantS3Status(t, n, rotated, "GET /photos/a", http.StatusOK)
		wantS3Status(t, n, late, "DELETE /photos/a", http.StatusForbidden)
		wantS3Status(t, n, signerOf("AKtaken", "secret-of-taken"), "GET /", http.StatusOK)
		wantAdminKeys(t, n, "late")

		if _, err := n.Metadata().Do(t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, DeleteKey: new("taken")}); err != nil {
			t.Fatal(err)
		}
		for _, warning := range []string{"s3.admin has no effect", "other rights or policies than declared"} {
			testkit.AwaitTrue(t, warning, func() bool { return strings.Contains(n.Log(), warning) })
		}
	})
}

func TestADeclarationWaitsForOlderMastersOnlyWithWhatIsNew(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		c, app := daemontest.New(t), signerOf("app", "one")
		c.Protocol = 4
		c.Expect("the declared key or buckets cannot be added yet")
		n := c.Start(1, declaringKeys(t, false, app)).Nodes[0]
		testkit.AwaitTrue(t, "the log says why", func() bool { return strings.Contains(n.Log(), "waits for the upgrade of master") })
		wantS3Status(t, n, rootWith("one"), "GET /", http.StatusOK)
		wantS3Status(t, n, app, "GET /", http.StatusForbidden)

		n.Stop()
		c.Protocol = 0
		n.Start()
		c.AwaitReady()
		wantS3Status(t, n, app, "PUT /photos/a", http.StatusOK)
	})
}

func TestARestoreIntoAStoreWithDeclaredKeys(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		same, old, gone := signerOf("same", "one"), signerOf("rotated", "one"), signerOf("gone", "one")
		rotated, added := signerOf("rotated", "two"), signerOf("added", "one")
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, declaringKeys(t, false, same, old, gone)))}
		wantS3Status(t, h.node(), same, "PUT /photos/a", http.StatusOK)
		h.do(metadata.Command{DeleteKey: new("gone")})
		h.run(0, "backup /b --master "+h.node().Self.MasterHTTP)

		h.rebuild(declaringKeys(t, true, same, rotated, gone, added))
		h.restore(0, "", "so removed here too", "key gone")
		for _, key := range []signature.Signer{same, rotated, added} {
			wantS3Status(t, h.node(), key, "GET /photos/a", http.StatusOK)
			wantS3Status(t, h.node(), key, "DELETE /photos/a", http.StatusForbidden)
		}
		for _, key := range []signature.Signer{old, gone} {
			wantS3Status(t, h.node(), key, "GET /photos/a", http.StatusForbidden)
		}
		wantAdminKeys(t, h.node(), "added")
	})
}
