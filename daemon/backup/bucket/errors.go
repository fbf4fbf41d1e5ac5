package bucket

import (
	"cmp"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
)

var (
	errStalled     = fmt.Errorf("nothing has moved for %v", stallLimit)
	errNotS3       = errors.New("its answer is not one of S3")
	errSameCluster = errors.New("the bucket is served by the cluster that is to be backed up, and would be lost with it; name a bucket elsewhere")
	errLockLost    = fmt.Errorf("the lock in the bucket could not be renewed for %v, so this backup or prune has stopped; run it again", lockLasts)
)

// refusal is an answer that is no success.
type refusal struct {
	Code, Message, Region string // "" if the answer is not S3's

	what     string // the request
	status   int
	skewed   bool // the request was signed for another time than the server's
	wantsTLS bool // the server says that its port is for https
}

func readRefusal(r request, resp *http.Response, skewed bool) error {
	body, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err != nil {
		return err
	}
	e := &refusal{what: r.method + " " + cmp.Or(r.key, "of the bucket"), status: resp.StatusCode, skewed: skewed}
	if xml.Unmarshal(body, e) != nil {
		e.Code = ""
	}
	e.Region = cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), e.Region)
	e.wantsTLS = e.Code == "" && e.status == http.StatusBadRequest && strings.Contains(string(body), "HTTPS")
	return e
}

func (e *refusal) Error() string {
	if e.Code == "" {
		return fmt.Sprintf("%s: %d %s", e.what, e.status, http.StatusText(e.status))
	}
	return fmt.Sprintf("%s: %d %q, %.300q", e.what, e.status, e.Code, e.Message)
}

func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*refusal](err)
	return ok && e.Code == code
}

// passingCodes are the refusals below 500 that a repetition may overcome.
var passingCodes = []string{"RequestTimeout", "BadDigest", "InvalidDigest", "IncompleteBody", "OperationAborted", "SlowDown"}

func (e *refusal) mayPass() bool {
	switch e.status {
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return false
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	}
	return e.status >= http.StatusInternalServerError || e.skewed || slices.Contains(passingCodes, e.Code)
}

// final returns the error for the operator if no repetition can overcome err, and otherwise nil. What
// looks like a wrong address is an outage once the server has answered properly.
func (c *client) final(err error) error {
	e, refused := errors.AsType[*refusal](err)
	switch {
	case err == errLockLost, err == errSameCluster:
		return err
	case refused && e.mayPass():
		return nil
	case refused && e.Code != "":
		return fmt.Errorf("%s (%w)", c.explain(e), e)
	case c.opened:
		return nil
	}
	lookup, _ := errors.AsType[*net.DNSError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch host := c.base.Host; {
	case plain:
		return fmt.Errorf("%s speaks http, not https", host)
	case refused && e.wantsTLS:
		return fmt.Errorf("%s speaks https, not http", host)
	case untrusted:
		return fmt.Errorf("the certificate of %s is not trusted; if it is from an authority of your own, name that: %v", host, err)
	case lookup != nil && lookup.IsNotFound:
		return fmt.Errorf("there is no host %s", lookup.Name)
	case refused, err == errNotS3:
		return fmt.Errorf("%s does not serve S3; check the scheme and the port (%v)", host, err)
	}
	return nil
}

// explain says what the operator has to mend.
func (c *client) explain(e *refusal) string {
	host, region := c.base.Host, cmp.Or(c.signer.Region, "us-east-1")
	switch e.Code {
	case "InvalidAccessKeyId":
		return host + " does not know the access key"
	case "SignatureDoesNotMatch":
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
func (e *refusal) namesOtherRegion(region string) bool {
	return e.Code == "AuthorizationHeaderMalformed" && e.Region != "" && e.Region != region
}
