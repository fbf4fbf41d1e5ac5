package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/url"
	"strings"
)

// TLSError says that only one of client and server uses TLS, or that a certificate is not
// trusted. Its text includes the remedy. A retry does not help.
type TLSError struct {
	Host string // and port
	Why  string
}

func (e *TLSError) Error() string { return e.Host + " " + e.Why }

// plainToTLS is the answer of a Go server with TLS to a plain HTTP request.
const plainToTLS = "Client sent an HTTP request to an HTTPS server."

// CheckTLS returns a *TLSError if that explains a failed request, else nil. It gets the
// text of the answer, or the error if there was none.
func CheckTLS(requested, answer string, err error) error {
	var distrust *tls.CertificateVerificationError
	var stranger x509.UnknownAuthorityError
	why := ""
	switch {
	case strings.TrimSpace(answer) == plainToTLS:
		why = "uses TLS; prefix the address with https://"
	case errors.Is(err, http.ErrSchemeMismatch):
		why = "does not use TLS; prefix the address with http://"
	case errors.As(err, &stranger):
		why = "has a certificate from an unknown authority; set SSL_CERT_FILE=FILE to trust your own authority"
	case errors.As(err, &distrust):
		why = "has an invalid certificate: " + strings.TrimPrefix(distrust.Err.Error(), "x509: ")
	default:
		return nil
	}
	u, err := url.Parse(requested)
	if err != nil {
		return nil
	}
	return &TLSError{u.Host, why}
}

func isTLSError(err error) bool {
	var e *TLSError
	return errors.As(err, &e)
}
