package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// TLSError says that only one of client and server uses TLS, or that a certificate is not
// trusted. Its text includes the remedy. A retry does not help.
type TLSError struct {
	Host string // and port
	Why  string
}

func (e *TLSError) Error() string { return e.Host + " " + e.Why }

const (
	usesTLS   = "uses TLS; prefix the address with https://"
	usesNoTLS = "does not use TLS; prefix the address with http://"
)

// plainToTLS is the response of a Go server with TLS to a plain HTTP request.
const plainToTLS = "Client sent an HTTP request to an HTTPS server."

// CheckTLS returns a *TLSError if that explains a failed request, else nil. It gets the
// text of the response, or the error if there was none.
func CheckTLS(requested, responseText string, err error) error {
	var invalid *tls.CertificateVerificationError
	var unknownAuthority x509.UnknownAuthorityError
	var alert *net.OpError
	why := ""
	switch {
	case strings.TrimSpace(responseText) == plainToTLS:
		why = usesTLS
	case errors.Is(err, http.ErrSchemeMismatch):
		why = usesNoTLS
	case errors.As(err, &unknownAuthority):
		why = "has a certificate from an unknown authority; set SSL_CERT_FILE=FILE to trust your own authority"
	case errors.As(err, &invalid):
		why = "has an invalid certificate: " + strings.TrimPrefix(invalid.Err.Error(), "x509: ")
	case errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate"): // the type of alerts is not exported
		why = "does not accept the client certificate in " + envPrefix + "CERT: " + strings.TrimPrefix(alert.Err.Error(), "tls: ")
	default:
		return nil
	}
	u, err := url.Parse(requested)
	if err != nil {
		return nil
	}
	return &TLSError{u.Host, why}
}

// OtherScheme reports whether a request to one of Masters failed only because of its
// scheme, and Masters has the same address with the other one. Both are given while a
// cluster changes to TLS.
func (c *Client) OtherScheme(master string, err error) bool {
	var e *TLSError
	if !errors.As(err, &e) || e.Why != usesTLS && e.Why != usesNoTLS {
		return false
	}
	return slices.ContainsFunc(c.masters, func(m string) bool { return m != master && strings.HasSuffix(m, "://"+e.Host) })
}

func isTLSError(err error) bool {
	var e *TLSError
	return errors.As(err, &e)
}
