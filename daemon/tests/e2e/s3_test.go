//go:build e2e

package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"weedd/daemon/s3/access/issuer/issuertest"
	"weedd/volume/base/testkit"
)

// s3Domain is the domain under which a host names a bucket. No name server knows it.
const s3Domain = "s3.weedd.test"

// sitePort is that of web sites, which are under s3Domain too.
const sitePort = "9088"

// s3Cluster is three nodes with S3, and one key. The last node has TLS.
type s3Cluster struct {
	nodes             [3]*node
	certificate       string // the file with that of the last node, which has signed it itself
	roots             *x509.CertPool
	accessKey, secret string
	provider          *issuertest.Provider // whose tokens the nodes verify; nil for none
	encryptionKey     string               // the key file of all nodes; "" for none
}

// s3Clients runs other people's clients against one cluster. Each writes and reads at different nodes.
// Encryption is on, and some clients ask for it.
func s3Clients(t *testing.T, binary string) {
	c := startEncryptedS3(t, binary)
	tests := map[string]func(*testing.T){"aws-sdk-go-v2": c.amazonsSDK, "minio-go": c.miniosSDK, "browser": c.browser}
	tree := writeTree(t)
	for _, p := range s3Programs {
		tests[p.name] = func(t *testing.T) { p.run(t, c, tree) }
	}
	// Three at a time leave the nodes their share of two processors.
	var running sync.WaitGroup
	turns := make(chan struct{}, 3)
	for name, test := range tests {
		running.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			t.Run(name, test)
		})
	}
	running.Wait()
	if code, out, errOut := tool(t, binary, "s3", "check", "--master", c.nodes[0].master()); code != 0 {
		t.Errorf("s3 check: exit code %d\n%s%s", code, out, errOut)
	}
	stop(t, c.nodes[:]...)
}

func startS3(t *testing.T, binary string) *s3Cluster {
	c := &s3Cluster{nodes: threeHosts(t, binary), provider: issuertest.Start(t)}
	c.start(t)
	return c
}

func startEncryptedS3(t *testing.T, binary string) *s3Cluster {
	c := &s3Cluster{nodes: threeHosts(t, binary), provider: issuertest.Start(t), encryptionKey: filepath.Join(t.TempDir(), "s3-encryption.key")}
	if err := os.WriteFile(c.encryptionKey, fmt.Appendf(nil, "%x\n", randomBytes(32)), 0o600); err != nil {
		t.Fatal(err)
	}
	c.start(t)
	testkit.Await(t, "encryption is on", func() error {
		if code, out, errOut := tool(t, binary, "s3", "encryption", "use", "--master", c.nodes[0].master()); code != 0 {
			return fmt.Errorf("exit code %d\n%s%s", code, out, errOut)
		}
		return nil
	})
	return c
}

func (c *s3Cluster) start(t *testing.T) {
	key := c.certify(t)
	for i, n := range c.nodes {
		sections := fmt.Sprintf("\n[s3]\ndomains = [%q]\nwebsite = %s\nwebsite_url = \"https://%[1]s:%[2]s\"\n", s3Domain, sitePort)
		if c.encryptionKey != "" {
			sections += fmt.Sprintf("encryption_key = %q\n", c.encryptionKey)
		}
		if c.provider != nil {
			sections += fmt.Sprintf("\n[[s3.issuers]]\nurl = %q\n", c.provider.URL)
		}
		if i == withTLS {
			sections += fmt.Sprintf("\n[tls]\ncert = %q\nkey = %q\n", c.certificate, key)
		}
		config, err := os.ReadFile(n.config)
		if err = errors.Join(err, os.WriteFile(n.config, append(config, sections...), 0o600)); err != nil {
			t.Fatal(err)
		}
		n.start()
	}
	for i, n := range c.nodes {
		client := &http.Client{Transport: c.transport(t, i), Timeout: 5 * time.Second}
		testkit.Await(t, c.url(i)+" is ready", func() error {
			if err := n.Ended(); err != nil {
				t.Fatal(err)
			}
			resp, err := client.Get(c.url(i) + "/_health")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return errors.New(resp.Status)
			}
			return nil
		})
	}
	code, out, errOut := tool(t, c.nodes[0].binary, "s3", "key", "add", "clients", "--master", c.nodes[0].master())
	if _, err := fmt.Sscanf(out, "export AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\n", &c.accessKey, &c.secret); err != nil || code != 0 {
		t.Fatalf("s3 key add: exit code %d, %v\n%s%s", code, err, out, errOut)
	}
}

// withTLS is the index of the node that has TLS.
const withTLS = 2

// address returns that of a node's S3 port.
func (c *s3Cluster) address(node int) string { return c.nodes[node].addr + ":9000" }

func (c *s3Cluster) url(node int) string { return scheme(node) + c.address(node) }

func scheme(node int) string {
	if node == withTLS {
		return "https://"
	}
	return "http://"
}

// transport connects to a node's S3 port, whichever host a request names.
func (c *s3Cluster) transport(t *testing.T, node int) *http.Transport {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, c.address(node))
		},
		TLSClientConfig:   &tls.Config{RootCAs: c.roots},
		ForceAttemptHTTP2: true,
	}
	if node == withTLS { // the port gives HTTP/2 only to clients that offer nothing else
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetHTTP2(true)
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// certify writes the certificate, and returns the file with its key.
func (c *s3Cluster) certify(t *testing.T) (keyFile string) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: s3Domain}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IPAddresses: []net.IP{net.ParseIP(c.nodes[0].addr), net.ParseIP(c.nodes[1].addr), net.ParseIP(c.nodes[2].addr)}, DNSNames: []string{s3Domain, "*." + s3Domain},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)})
	private := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))(t)})
	dir := t.TempDir()
	c.certificate, keyFile = filepath.Join(dir, "public.pem"), filepath.Join(dir, "public.key")
	if err := errors.Join(os.WriteFile(c.certificate, certificate, 0o600), os.WriteFile(keyFile, private, 0o600)); err != nil {
		t.Fatal(err)
	}
	c.roots = x509.NewCertPool()
	c.roots.AppendCertsFromPEM(certificate)
	return keyFile
}

// largeSize makes clients send several parts, and nodes store several blobs.
const largeSize = 11 << 20

// awkwardKey has characters that signatures, URLs and XML each escape in their own way.
const awkwardKey = "a b+c/ä & <d>=100%25~(e).txt"

func randomBytes(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

// writeTree writes the directory that the programs store.
func writeTree(t *testing.T) string {
	dir := t.TempDir()
	for name, size := range map[string]int{"empty": 0, "small": 1000, "large": largeSize, awkwardKey: 70_000} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, randomBytes(size), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// must returns the result of a call once it is given the test, which it ends if the call has failed.
func must[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}
