package textfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
)

// pemBreaks puts each block of PEM at the start of a line. Files that were joined may lack a line end between
// them, or have a byte order mark or DOS's end-of-file mark there.
var pemBreaks = strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n", "\x1a", "\n", "\ufeff", "\n", "\xff\xfe", "\n", "\xfe\xff", "\n",
	"----------BEGIN", "-----\n-----BEGIN")

// normalizePEM is Normalize for joined files, each of which may have another encoding. PEM is ASCII, so
// UTF-16 and UTF-32 only add zero bytes to it.
func normalizePEM(data []byte) []byte {
	return []byte(pemBreaks.Replace(strings.ReplaceAll(string(data), "\x00", "")))
}

// readPEM returns the text of a file with certificates or keys. The text between its blocks may be
// in any code page.
func readPEM(path string) ([]byte, error) {
	data, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	text := normalizePEM(data)
	if block, _ := pem.Decode(text); block != nil {
		return text, nil
	}
	if len(data) > 1 && data[0] == 0x30 && data[1] >= 0x80 { // a long SEQUENCE of ASN.1
		return nil, fmt.Errorf("%s is binary, but must be PEM; convert a certificate in DER with `openssl x509 -inform der`, "+
			"a key with `openssl pkey -inform der`, and a .pfx or .p12 file with `openssl pkcs12 -nodes`", path)
	}
	if _, err := Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// ReadKeyPair reads a certificate with its chain, and its private key.
func ReadKeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := readPEM(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil && bytes.Contains(key, []byte("ENCRYPTED")) {
		return pair, fmt.Errorf("%s is encrypted; remove its passphrase with `openssl pkey`", keyPath)
	}
	return pair, err
}

// ReadCertificates returns the certificates in a file. There must be at least one.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	text, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	certificates := ParseCertificates(text)
	if len(certificates) == 0 {
		return nil, fmt.Errorf("%s contains no certificate", path)
	}
	return certificates, nil
}

// ReadCertPool reads the certificates of authorities.
func ReadCertPool(path string) (*x509.CertPool, error) {
	certificates, err := ReadCertificates(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool, nil
}

const certificateBlock = "CERTIFICATE"

// ParseCertificates returns the certificates in a text of PEM. It skips those that Go cannot use, which
// the bundles of systems have.
func ParseCertificates(text []byte) (certificates []*x509.Certificate) {
	for block, rest := pem.Decode(normalizePEM(text)); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); block.Type == certificateBlock && err == nil {
			certificates = append(certificates, c)
		}
	}
	return certificates
}

// EncodeCertificates returns the certificates in PEM.
func EncodeCertificates(certificates ...*x509.Certificate) string {
	var text []byte
	for _, c := range certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: c.Raw})...)
	}
	return string(text)
}
