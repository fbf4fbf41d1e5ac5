package s3client

import (
	"cmp"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"weedd/volume/base/textfile"
)

// Errors of an attempt.
var (
	ErrStalled = fmt.Errorf("nothing has moved for %v", StallLimit)
	ErrNotS3   = errors.New("its answer is not one of S3")
)

// Refusal is an answer that is no success.
type Refusal struct {
	Code, Message, Region string      // "" if the answer is not S3's, or has no body
	Status                int         `xml:"-"`
	Header                http.Header `xml:"-"`

	what     string // the request
	skewed   bool   // the request was signed for another time than the server's
	wantsTLS bool   // the server says that its port is for https
}

func (c *Client) parseRefusal(r Request, resp *http.Response, body []byte) *Refusal {
	if c.opts.OmitKeys && r.Key != "" {
		r.Key = "of an object"
	}
	e := &Refusal{what: r.Method + " " + cmp.Or(r.Key, "of the bucket"), Status: resp.StatusCode, Header: resp.Header}
	if xml.Unmarshal(body, e) != nil {
		e.Code = ""
	}
	e.Region = cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), e.Region)
	e.wantsTLS = e.Code == "" && e.Status == http.StatusBadRequest && strings.Contains(string(body), "HTTPS")
	return e
}

func (e *Refusal) Error() string {
	if e.Code == "" {
		return fmt.Sprintf("%s: %d %s", e.what, e.Status, http.StatusText(e.Status))
	}
	return fmt.Sprintf("%s: %d %.64q, %.300q", e.what, e.Status, e.Code, e.Message)
}

// HasCode reports whether err is a refusal with this code of S3.
func HasCode(err error, code string) bool {
	e, ok := errors.AsType[*Refusal](err)
	return ok && e.Code == code
}

// passingCodes are the refusals with a status below 500 that a repetition may overcome.
var passingCodes = []string{
	"RequestTimeout", "BadDigest", "InvalidDigest", "IncompleteBody", "OperationAborted", "SlowDown", "InternalError",
	"ClientDisconnect", // Cloudflare R2
}

// MayPass reports whether a repetition may overcome the refusal.
func (e *Refusal) MayPass() bool {
	switch e.Status {
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return false
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	}
	return e.Status >= http.StatusInternalServerError || e.skewed || slices.Contains(passingCodes, e.Code)
}

// Explain puts an error in the operator's words, if there is something to mend. It returns any other as it is.
func (c *Client) Explain(err error) error {
	e, refused := errors.AsType[*Refusal](err)
	lookup, _ := errors.AsType[*net.DNSError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch host := c.base.Host; {
	case refused && e.MayPass():
	case refused && e.Code != "":
		return fmt.Errorf("%s (%w)", c.advice(e), e)
	case plain:
		return fmt.Errorf("%s speaks http, not https", host)
	case refused && e.wantsTLS:
		return fmt.Errorf("%s speaks https, not http", host)
	case untrusted:
		return fmt.Errorf("the certificate of %s is not trusted; if it is from an authority of your own, name that with --ca FILE: %v", host, err)
	case lookup != nil && lookup.IsNotFound:
		return fmt.Errorf("there is no host %s", lookup.Name)
	case refused, errors.Is(err, ErrNotS3):
		return fmt.Errorf("%s does not serve S3; check the scheme and the port (%w)", host, err)
	}
	return err
}

// advice says what the operator has to mend.
func (c *Client) advice(e *Refusal) string {
	host, region := c.base.Host, cmp.Or(c.currentSigner().Region, "us-east-1")
	switch e.Code {
	case "InvalidAccessKeyId", "Unauthorized": // the second is Cloudflare R2's
		return host + " does not know the access key"
	case "SignatureDoesNotMatch":
		if stray := textfile.Stray(c.currentSigner().Secret); stray != "" {
			return "the secret key is wrong; it " + stray
		}
		return "the secret key is wrong, or a proxy before " + host + " changes requests"
	case "ExpiredToken", "InvalidToken", "InvalidTokenId":
		return "the session token is wrong, or has expired"
	case "AccessDenied":
		return "the credentials are wrong, or lack a right in the bucket " + c.opts.Bucket
	case "NoSuchBucket":
		return fmt.Sprintf("%s has no bucket %s; create it first", host, c.opts.Bucket)
	case "RequestTimeTooSkewed":
		return "the clock of " + host + " differs from the time in its own answers; set the clocks of the server and its proxy"
	case "PermanentRedirect", "TemporaryRedirect":
		return fmt.Sprintf("the bucket is in the region %q; name the server of that region", e.Region)
	}
	if e.namesOtherRegion(region) {
		return fmt.Sprintf("the bucket is in the region %q, not in %q", e.Region, region)
	}
	return host + " has refused a request"
}

// namesOtherRegion reports whether the signature was refused because it is for region.
func (e *Refusal) namesOtherRegion(region string) bool {
	return e.Code == "AuthorizationHeaderMalformed" && e.Region != "" && e.Region != region
}
