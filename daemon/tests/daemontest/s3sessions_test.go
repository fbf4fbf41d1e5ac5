package daemontest_test

import (
	"encoding/xml"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/issuer/issuertest"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
)

// exchange asks a master for a session of the key "app".
func (h *s3BackupHost) exchange(n *daemontest.Node, token string, wantStatus int) signature.Signer {
	h.t.Helper()
	form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "RoleArn": {"arn:aws:iam:::role/app"}, "WebIdentityToken": {token}}
	req, _ := http.NewRequest(http.MethodPost, "http://"+n.Self.S3HTTP, strings.NewReader(form.Encode()))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r, err := testkit.Do(h.c.HTTP, req)
	var response struct {
		Credentials struct{ AccessKeyId, SecretAccessKey, SessionToken string } `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
	}
	if err != nil || r.Status != wantStatus || xml.Unmarshal(r.Body, &response) != nil {
		h.t.Fatal(r, err)
	}
	c := response.Credentials
	return signature.Signer{AccessKey: c.AccessKeyId, Secret: c.SecretAccessKey, Token: c.SessionToken}
}

// wantEverywhere writes and reads at each running master, and wants a status with a text.
func (h *s3BackupHost) wantEverywhere(session signature.Signer, want int, text string) {
	h.t.Helper()
	for _, n := range h.c.Running() {
		for _, method := range []string{http.MethodPut, http.MethodGet} {
			if status, answer, err := n.S3(session, method, "/photos/cat", nil); status != want || !strings.Contains(string(answer), text) {
				h.t.Errorf("%s at %s: %d %s %v, want %d", method, n.Self.S3HTTP, status, answer, err, want)
			}
		}
	}
}

func TestSessionsAtEveryMaster(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		provider := issuertest.New("http://localhost:8000")
		trusting := func(_ int, c *config.Config) { c.S3.Issuers = []config.Issuer{{URL: provider.URL}} }
		h := newS3BackupHost(t, 3, trusting)
		stopProvider := serveAtEveryMaster(t, h.c, provider)
		rule := " app --issuer " + provider.URL + " --audience weedd --subject ci"
		h.admin(0, "key trust"+rule)
		token := provider.Token("ci", nil)
		session := h.exchange(h.c.Nodes[0], token, http.StatusOK)
		h.wantEverywhere(session, http.StatusOK, "")

		h.admin(0, "key untrust"+rule)
		h.admin(0, "key trust"+rule)
		h.wantEverywhere(session, http.StatusForbidden, "the rule that admitted it was removed")
		session = h.exchange(h.c.Nodes[1], token, http.StatusOK)
		h.admin(0, "key disable app")
		h.admin(0, "key enable app")
		h.wantEverywhere(session, http.StatusForbidden, "its key was disabled")

		// Neither an encrypted secret nor the loss of the provider and of the leader ends a session.
		session = h.exchange(h.c.Nodes[2], token, http.StatusOK)
		h.backUp()
		h.c.Encrypt(daemontest.KeyA)
		if _, _, err := keyring.ResealSecrets(t.Context(), h.node().Metadata()); err != nil || h.ask(metadata.Query{Secret: &h.key.AccessKey}).Key.Sealed.Key() != daemontest.KeyA.ID() {
			t.Fatal("the secret is not sealed:", err)
		}
		stopProvider()
		leading := h.c.AwaitMetadata().Leader
		leader := h.c.Nodes[slices.IndexFunc(h.c.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == leading })]
		leader.Stop()
		h.wantEverywhere(session, http.StatusOK, "")
		leader.Start()
		h.c.AwaitMetadata()
		h.wantEverywhere(session, http.StatusOK, "")
		endWarning := h.c.Expect("cannot fetch the keys of an issuer")
		h.exchange(leader, token, http.StatusBadRequest)
		endWarning()

		// A session and its key share one limit.
		h.admin(0, "key set app --request-limit 1")
		h.s3(http.MethodHead, "/photos", "")
		if status, answer, err := h.node().S3(session, http.MethodGet, "/photos", nil); status != http.StatusServiceUnavailable {
			t.Errorf("over the key's limit: %d %s %v", status, answer, err)
		}

		// A restore brings back the rule, and none of its sessions.
		h.rebuild(func(i int, c *config.Config) { s3BackupSettings(i, c); trusting(i, c) })
		defer serveAtEveryMaster(t, h.c, provider)()
		h.c.AwaitMetadata()
		h.restore(0, "")
		h.wantEverywhere(session, http.StatusBadRequest, "InvalidToken")
		h.wantEverywhere(h.exchange(h.node(), token, http.StatusOK), http.StatusOK, "")
	})
}

// serveAtEveryMaster serves a provider on the loopback of each host.
func serveAtEveryMaster(t *testing.T, c *daemontest.Cluster, p *issuertest.Provider) (stop func()) {
	server := &http.Server{Handler: p}
	for _, n := range c.Nodes {
		listener, err := c.Host(n.Config.Address).Listen(strings.TrimPrefix(p.URL, "http://"), net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		go server.Serve(listener)
	}
	return func() { server.Close() }
}

func TestEveryMasterSaysWhyASignInWasRefused(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		provider, down := issuertest.New("http://localhost:8000"), issuertest.New("http://localhost:8001")
		h := newS3BackupHost(t, 3, func(i int, c *config.Config) {
			c.S3.Issuers = []config.Issuer{{URL: down.URL}, {URL: provider.URL}}[:min(i+1, 2)]
		})
		defer serveAtEveryMaster(t, h.c, provider)()
		defer h.c.Expect("cannot fetch the keys of an issuer")()
		h.admin(0, "key trust app --issuer "+provider.URL+" --audience weedd --claim groups=staff", "admits nobody at master "+h.c.Nodes[0].Self.MasterHTTP)
		h.admin(0, "explain --sign-ins", "no refused sign-in")

		token := provider.Token("ann", issuertest.Claims{"groups": []string{"/staff"}, "email": "ann@example.org\nforged line"})
		h.exchange(h.c.Nodes[0], token, http.StatusBadRequest)
		h.exchange(h.c.Nodes[1], token, http.StatusForbidden)
		h.exchange(h.c.Nodes[2], down.Token("bob", nil), http.StatusBadRequest)
		for _, n := range h.c.Nodes {
			out := h.run(0, "s3 explain --sign-ins --master "+n.Self.MasterHTTP,
				"is not in s3.issuers of this master", `ann@example.org\nforged line, the subject "ann"`,
				`key app does not admit it: it wants the claim groups to be "staff", and the token has ["/staff"]`,
				"master "+h.c.Nodes[2].Self.MasterHTTP+" cannot fetch the keys of "+down.URL+": discovery")
			if issuer.ContainsToken(out) {
				t.Errorf("a token is in %s", out)
			}
		}
		time.Sleep(time.Minute) // of fake time, in which the leader asks each master
		h.run(0, "status --master "+h.node().Self.MasterHTTP, "the issuer "+down.URL, "weedd s3 explain --sign-ins")
		h.c.Nodes[2].Stop()
		h.admin(0, "explain --sign-ins", "/staff", "master "+h.c.Nodes[2].Self.MasterHTTP+" does not answer")
	})
}
