//go:build e2e

package main

import (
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
	"time"
)

// The files of a server's certificate. MinIO looks for these names.
const certFile, keyFile = "public.crt", "private.key"

// serverCert is the certificate of all servers with TLS. It is its own authority, and has the type
// of key that the playbook chooses.
var serverCert = newCertificate()

// trusting is the configuration of their clients.
var trusting = &tls.Config{RootCAs: poolOf(serverCert.Leaf), ServerName: s3Host}

// httpClient talks to servers with TLS or without.
var httpClient = &http.Client{Transport: &http.Transport{TLSClientConfig: trusting}}

const (
	networks = 5
	// minioNetwork is the one whose hosts serverCert names: only the nodes of MinIO call one another with it.
	minioNetwork = 1
)

// The last bytes of the addresses in a network. The hosts have 1 to 3.
const (
	floatingHost = 100
	clientHost   = 200
)

// hostAddress returns an address in one of the networks that BenchmarkFigures makes.
func hostAddress(network, host int) string { return fmt.Sprintf("10.77.%d.%d", network, host) }

func newCertificate() tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	addresses := []net.IP{net.ParseIP(s3Host)}
	for host := range 3 {
		addresses = append(addresses, net.ParseIP(hostAddress(minioNetwork, host+1)))
	}
	for network := range networks {
		addresses = append(addresses, net.ParseIP(hostAddress(network, floatingHost)))
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench"}, IPAddresses: addresses,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	der, signErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	leaf, parseErr := x509.ParseCertificate(der)
	if err := errors.Join(signErr, parseErr); err != nil {
		panic(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func poolOf(c *x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c)
	return pool
}

// writeCertificate puts the files of serverCert into a directory, which it creates.
func writeCertificate(dir string) error {
	key, err := x509.MarshalPKCS8PrivateKey(serverCert.PrivateKey)
	write := func(name, kind string, der []byte) error {
		return os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	return errors.Join(err, os.MkdirAll(dir, 0o700), write(certFile, "CERTIFICATE", serverCert.Leaf.Raw), write(keyFile, "PRIVATE KEY", key))
}
