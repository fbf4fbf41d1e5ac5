package daemontest_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// writeSelfSigned writes a certificate for the hosts that is its own authority.
func writeSelfSigned(t *testing.T, files config.TLS, hosts ...string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(1, 0, 0)}
	for _, host := range hosts {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(host))
	}
	cert, signing := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	der, encoding := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(signing, encoding,
		os.WriteFile(files.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(files.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// Nodes have no client certificates, and still join by a master's URL and copy files.
func TestAClusterThatDemandsCertificatesServesOnlyTheirHolders(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, dir := daemontest.New(t), daemontest.TempDir(t)
		files := config.TLS{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "cert")}
		writeSelfSigned(t, files, c.Address(0), c.Address(1))
		first := c.Add(1, func(_ int, cfg *config.Config) { cfg.TLS = files })
		second := c.Add(1, func(_ int, cfg *config.Config) {
			cfg.TLS, cfg.Gossip.Join = files, []string{"https://" + first.Self.MasterHTTP}
		})
		c.AwaitReady()
		connect := func(cert, key string) *client.Client {
			env := map[string]string{"WEED_HTTPS_CLIENT_ENABLED": "true", "WEED_HTTPS_CLIENT_CA": files.CA, "WEED_HTTPS_CLIENT_CERT": cert, "WEED_HTTPS_CLIENT_KEY": key}
			security, err := client.ReadSecurity(func(name string) string { return env[name] })
			if err != nil {
				t.Fatal(err)
			}
			tool, err := client.New(client.Options{Masters: []string{second.Self.MasterHTTP}, Security: &security, Dial: c.Dial})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(tool.Close)
			return tool
		}
		holder, stranger, file := connect(files.Cert, files.Key), connect("", ""), []byte("for holders only")
		var stored client.Stored
		c.Await("a file with two copies is stored", func() (err error) {
			stored, err = holder.Submit(t.Context(), client.Spec{Replication: "001"}, client.Bytes("a", file))
			return err
		})
		assigned, err := holder.Assign(t.Context(), client.Spec{Replication: "001"}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stranger.PutAt(t.Context(), assigned, client.Bytes("b", file)); !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("a stranger at a volume server: %v", err)
		}
		if _, err := stranger.Submit(t.Context(), client.Spec{}, client.Bytes("c", file)); !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("a stranger at a master: %v", err)
		}
		var got []byte
		err = holder.Get(t.Context(), stored.ID, func(o client.Object) (err error) {
			got, err = io.ReadAll(o.Body)
			return err
		})
		if err != nil || !bytes.Equal(got, file) {
			t.Errorf("read %q, %v", got, err)
		}
	})
}
