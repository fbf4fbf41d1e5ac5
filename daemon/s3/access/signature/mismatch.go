package signature

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
)

// mismatch returns the error for a wrong signature.
func (c *Claim) mismatch() error {
	advice := "Check the secret key, and that no proxy changes the host, the path or a signed header."
	if change := probableChange(c.sent, c.signedHeaders); change != "" {
		advice = "If the secret key is right, a proxy has probably " + change + "."
	}
	err := s3error.New(s3error.SignatureDoesNotMatch, "The signature does not match the one that the server computed. %s", advice).
		With("AWSAccessKeyId", c.AccessKey).With("StringToSign", c.withoutSecrets(c.texts[0])).With("SignatureProvided", c.signature)
	if c.canonical != "" {
		return err.With("CanonicalRequest", c.withoutSecrets(c.canonical))
	}
	return err
}

// withoutSecrets hides the token of a session and the client's encryption keys in a text that was signed. Clients log errors.
func (c *Claim) withoutSecrets(text string) string {
	for _, secret := range []string{c.SessionToken(), c.Header.Get(customerkey.OfObject.Key), c.Header.Get(customerkey.OfSource.Key)} {
		if secret != "" {
			text = strings.NewReplacer(secret, "(hidden)", url.QueryEscape(secret), "(hidden)").Replace(text)
		}
	}
	return text
}

// probableChange says what a proxy seems to have done to the signed headers of r; "" if nothing
// points to one. It only words an error, so it may believe any header.
func probableChange(r *http.Request, signed []string) string {
	if len(signed) == 0 {
		return ""
	}
	for _, name := range signed {
		if sentValues(r, name) == nil && removedValue(r, name) == "" {
			return fmt.Sprintf("removed the signed header %.64q", name)
		}
	}
	if asked := r.Header.Get("X-Forwarded-Host"); asked != "" && asked != r.Host {
		return fmt.Sprintf("changed the signed header Host from %.100q to %.100q", asked, r.Host)
	}
	// Amazon's SDK for Go signs "identity", and caches put their own encodings there.
	if encodings := r.Header.Get("Accept-Encoding"); encodings != "identity" && slices.Contains(signed, "accept-encoding") {
		return fmt.Sprintf("changed the signed header Accept-Encoding to %.64q. Let it pass that header unchanged, or let the client not sign it (rclone: --s3-sign-accept-encoding=false)", encodings)
	}
	return ""
}
