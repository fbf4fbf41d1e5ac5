// Package webhook posts the events of S3 to a receiver. Messages have Amazon's form or MinIO's. They carry a
// bearer token, or the signature that https://www.standardwebhooks.com/ defines.
package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/s3client"
)

const (
	timeout     = 15 * time.Second // of one attempt
	maxResponse = 64 << 10         // bytes that are read of its head, and of its body
	// idleTime is short, because a receiver with one thread serves no other connection while one is open.
	idleTime = 2 * time.Second
	maxIdle  = 16
)

var errTimeout = fmt.Errorf("the receiver has not answered within %v", timeout)

// Sender is the feed.Sender of a webhook.
type Sender struct {
	target      metadata.Target
	key, oldKey []byte // that sign; nil for none
	transport   *http.Transport
}

// New returns the Sender of a target that has its plain secret.
func New(t metadata.Target, dial func(ctx context.Context, network, addr string) (net.Conn, error)) (*Sender, error) {
	if _, err := url.Parse(t.URL); err != nil {
		return nil, errors.New("the URL of the webhook is not valid") // err would quote its query, which may hold a token
	}
	secret, old := t.Secrets()
	key, err := signingKey(secret, t.Bearer)
	oldKey, oldErr := signingKey(old, t.Bearer)
	if err := cmp.Or(err, oldErr); err != nil {
		return nil, err
	}
	config, err := s3client.Trusting(t.CA)
	if err != nil {
		return nil, err
	}
	return &Sender{target: t, key: key, oldKey: oldKey, transport: &http.Transport{
		DialContext: dial, Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, TLSHandshakeTimeout: timeout,
		MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: idleTime, MaxResponseHeaderBytes: maxResponse, DisableCompression: true,
	}}, nil
}

// signingKey decodes a secret in the standard's form. Any other text is its own key.
func signingKey(secret string, bearer bool) ([]byte, error) {
	encoded, isStandard := strings.CutPrefix(secret, "whsec_")
	switch {
	case bearer || secret == "":
		return nil, nil
	case !isStandard:
		return []byte(secret), nil
	}
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
	if err != nil || len(key) == 0 {
		return nil, errors.New("a secret that begins with whsec_ must go on in base64")
	}
	return key, nil
}

// IsAmbiguous reports whether a secret signs as text, although receivers may decode it as base64.
func IsAmbiguous(secret string) bool {
	_, err := signingKey("whsec_"+secret, false)
	return err == nil
}

// Send implements feed.Sender. A repeat has the same id. Two webhooks with one receiver have different ones.
func (s *Sender) Send(ctx context.Context, c metadata.Change) error {
	id := "msg_" + string(c.Sequencer) + "_" + strconv.FormatUint(uint64(s.target.ID), 16)
	return s.post(ctx, id, eventMessage(s.target, c))
}

// Test implements feed.Sender. It sends an s3:TestEvent.
func (s *Sender) Test(ctx context.Context) error {
	return s.post(ctx, "msg_"+rand.Text(), testMessage(s.target.Form, time.Now()))
}

// Close implements feed.Sender.
func (s *Sender) Close() { s.transport.CloseIdleConnections() }

// post makes one attempt. It uses no http.Client, which would follow redirects and put the URL into errors.
func (s *Sender) post(ctx context.Context, id string, m message) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.target.URL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = s.header(id, body)
	response, err := s.transport.RoundTrip(request)
	if errors.Is(err, io.EOF) {
		return errors.New("the receiver has closed the connection without an answer")
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, maxResponse) // only so that the connection is used again
	return withWait(statusError(response.StatusCode), response.Header)
}

func (s *Sender) header(id string, body []byte) http.Header {
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	h := http.Header{
		"Content-Type": {"application/json"}, "User-Agent": {"weedd"}, "Webhook-Id": {id}, "Webhook-Timestamp": {timestamp},
		"Idempotency-Key": nil, // is not sent; it lets the transport try again if an idle connection was closed
	}
	switch token, _ := s.target.Secrets(); {
	case s.target.Bearer && s.target.Exact && len(strings.Fields(token)) == 2: // it has its scheme already
		h.Set("Authorization", token)
	case s.target.Bearer:
		h.Set("Authorization", "Bearer "+token)
	case s.oldKey != nil && time.Now().Before(s.target.OverlapUntil):
		h.Set("Webhook-Signature", sign(s.key, id, timestamp, body)+" "+sign(s.oldKey, id, timestamp, body))
	case s.key != nil:
		h.Set("Webhook-Signature", sign(s.key, id, timestamp, body))
	}
	return h
}

func sign(key []byte, id, timestamp string, body []byte) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + timestamp + "."))
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// statusError returns the outcome of an attempt. It quotes nothing of the answer, which may repeat the token.
func statusError(status int) error {
	if status/100 == 2 {
		return nil
	}
	err := fmt.Errorf("the receiver answers %d %s", status, http.StatusText(status))
	switch status {
	case http.StatusUnauthorized, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return err // these are seldom about one event
	}
	if status/100 == 3 {
		return fmt.Errorf("%w; redirects are not followed, so give the target the final URL", err)
	}
	return feed.Reject(err)
}

// withWait adds to the error of an answer the wait that its Retry-After asks for. That of a rejection holds up only
// its own key.
func withWait(err error, h http.Header) error {
	var wait time.Duration
	value := h.Get("Retry-After")
	if seconds, invalid := strconv.ParseUint(value, 10, 32); !errors.Is(invalid, strconv.ErrSyntax) {
		wait = time.Duration(seconds) * time.Second
	} else if at, invalid := http.ParseTime(value); invalid == nil {
		now, _ := http.ParseTime(h.Get("Date")) // the receiver's clock may be wrong
		wait = at.Sub(cmp.Or(now, time.Now()))
	}
	if err == nil || wait <= 0 {
		return err
	}
	err = fmt.Errorf("%w, and asks to wait %v", err, wait.Round(time.Second))
	return &feed.WaitError{Err: err, Least: wait, AllKeys: !feed.IsRejection(err)}
}
