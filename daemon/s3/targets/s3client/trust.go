package s3client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strings"

	"weedd/volume/base/textfile"
)

// andOfHost begins a text of authorities that adds to those of the host, instead of replacing them.
// 0.4.0 takes the line for a comment.
const andOfHost = "# and the authorities of the host\n"

// Trusting returns the settings of TLS that trust the authorities in a text of PEM, or for "" those of the host.
func Trusting(ca string) (*tls.Config, error) {
	if ca == "" {
		return &tls.Config{}, nil
	}
	pool := x509.NewCertPool()
	if strings.HasPrefix(ca, andOfHost) {
		if ofHost, err := x509.SystemCertPool(); err == nil {
			pool = ofHost
		}
	}
	if !pool.AppendCertsFromPEM([]byte(ca)) {
		return nil, errors.New("its authority has no certificate in PEM")
	}
	return &tls.Config{RootCAs: pool}, nil
}

// OnlyAuthorities returns ca without whatever else its file had, such as a private key. A text without a certificate
// stays as it is, so that Trusting refuses it.
func OnlyAuthorities(ca string) string {
	certificates := textfile.EncodeCertificates(textfile.ParseCertificates([]byte(ca))...)
	switch {
	case certificates == "":
		return ca
	case strings.HasPrefix(ca, andOfHost):
		return andOfHost + certificates
	}
	return certificates
}

// Narrow returns a short text for Trusting in place of a system's whole bundle. It has the one authority of the bundle
// that vouches for the server at url. It adds those of the host, because a provider may change to another public one.
// The server gets no request.
func Narrow(ctx context.Context, bundle, url string, dial func(ctx context.Context, network, addr string) (net.Conn, error)) (string, error) {
	if !strings.HasPrefix(url, "https:") {
		return "", nil
	}
	config, err := Trusting(bundle)
	if err != nil {
		return "", err
	}
	config.VerifyConnection = func(s tls.ConnectionState) error {
		chain := s.VerifiedChains[0]
		return vouched{chain[len(chain)-1]}
	}
	ctx, cancel := context.WithTimeout(ctx, StallLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, url, nil)
	if err != nil {
		return "", errors.New("its URL is not valid") // err has the query, which may be a token
	}
	transport := &http.Transport{DialContext: dial, Proxy: http.ProxyFromEnvironment, TLSClientConfig: config}
	_, err = transport.RoundTrip(req) // no handshake succeeds, so there is no response
	if v, ok := errors.AsType[vouched](err); ok {
		return andOfHost + textfile.EncodeCertificates(v.by), nil
	}
	return "", err
}

// vouched ends a handshake whose certificate was verified.
type vouched struct{ by *x509.Certificate }

func (vouched) Error() string { return "the certificate is trusted" }
