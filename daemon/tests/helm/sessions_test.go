//go:build e2e

package helm

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"weedd/daemon/s3/access/signature"
)

const (
	accountIssuer = "https://kubernetes.default.svc.cluster.local"
	apiService    = "kubernetes.default.svc" // under which pods reach the API server
)

// openToPods does the work of the Service "kubernetes", and of the controller that publishes the authority.
func (c *controlPlane) openToPods(t *testing.T) {
	authority, err := os.ReadFile(filepath.Join(c.dir, "tls.crt"))
	must(t, err)
	must(t, c.send(http.MethodPost, core+"configmaps", fmt.Sprintf(`{"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": %q}}`, authority)))
	listener, err := net.Listen("tcp", gateway+":443")
	must(t, err)
	context.AfterFunc(t.Context(), func() { listener.Close() })
	go func() {
		for {
			pod, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(pod, strings.TrimPrefix(apiServer, "https://"))
		}
	}()
}

func forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go io.Copy(server, client)
	io.Copy(client, server)
}

// accountToken returns a token of a service account, as the kubelet gets one. Without an audience it is for the API server.
func (c *controlPlane) accountToken(account, audience string) (string, error) {
	spec := "{}"
	if audience != "" {
		spec = fmt.Sprintf(`{"audiences": [%q]}`, audience)
	}
	var answer struct{ Status struct{ Token string } }
	err := c.call(http.MethodPost, core+"serviceaccounts/"+account+"/token", `{"spec": `+spec+`}`, &answer)
	return answer.Status.Token, err
}

func serviceAccounts(t *testing.T, s store) {
	must(t, s.control.send(http.MethodPost, core+"serviceaccounts", `{"metadata": {"name": "shop"}}`))
	s.run(t, "s3", "key", "add", "shop", "--read", "photos")
	s.run(t, "s3", "key", "trust", "shop", "--issuer", accountIssuer, "--audience", "weedd", "--subject", "system:serviceaccount:default:shop")
	read := func(account, audience string) error {
		token, err := s.control.accountToken(account, audience)
		must(t, err)
		session, err := credentials.New(&credentials.STSWebIdentity{
			Client: s.photos.http, STSEndpoint: "http://weedd", RoleARN: "arn:aws:iam:::role/shop",
			GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) { return &credentials.WebIdentityToken{Token: token}, nil },
		}).GetWithContext(nil)
		if err != nil {
			return err
		}
		req, err := http.NewRequest(http.MethodGet, s.photos.url+"/1", nil)
		must(t, err)
		signature.Signer{AccessKey: session.AccessKeyID, Secret: session.SecretAccessKey, Token: session.SessionToken}.Sign(req, time.Now())
		_, err = fetch(s.photos.http, req)
		return err
	}
	// A busy API server may miss the limit of a fetch.
	await(t, "the account's token gets a session", func() error { return read("shop", "weedd") })
	for account, audience := range map[string]string{"default": "weedd", "shop": ""} {
		await(t, "another account, or a token for the API server, is refused", func() error {
			if err := read(account, audience); err == nil || !strings.Contains(err.Error(), "has a rule that admits") {
				return fmt.Errorf("%s for %q: %v", account, audience, err)
			}
			return nil
		})
	}
}
