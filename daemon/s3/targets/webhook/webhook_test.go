package webhook

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/notification"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
)

const token = "s3cr3t"

var upload = metadata.Change{
	Sequencer: "00065F1A2B3C4D5E0000000000000007", Event: metadata.CreatedByPut, Time: time.Date(2026, 3, 4, 5, 6, 7, 89e6, time.UTC),
	Bucket: "photos", Key: "summer/a b+c.jpg", Version: "v1", ETag: "d41d", Principal: "app", Address: "192.0.2.7", BucketOwner: "owner", RuleID: "rule",
}

type request struct {
	header http.Header
	body   []byte
}

// newSender returns the Sender of a target whose receiver is a server of the test.
func newSender(t *testing.T, target metadata.Target, server *httptest.Server) *Sender {
	t.Cleanup(server.Close)
	target.URL = server.URL + "/hook?token=" + token
	s, err := New(target, new(net.Dialer).DialContext)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// received returns the request that a call makes.
func received(t *testing.T, target metadata.Target, call func(*Sender) error) request {
	t.Helper()
	requests := make(chan request, 1)
	s := newSender(t, target, httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- request{r.Header, body}
	})))
	if err := call(s); err != nil {
		t.Fatal(err)
	}
	return <-requests
}

func sent(t *testing.T, target metadata.Target, c metadata.Change) request {
	t.Helper()
	return received(t, target, func(s *Sender) error { return s.Send(t.Context(), c) })
}

func decode[T any](t *testing.T, text []byte) (value T) {
	t.Helper()
	if err := json.Unmarshal(text, &value); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return value
}

func TestMessageHasAmazonsForm(t *testing.T) {
	const want = `{"Records": [{
		"eventVersion": "2.1", "eventSource": "aws:s3", "awsRegion": "us-east-1", "eventTime": "2026-03-04T05:06:07.089Z", "eventName": "ObjectCreated:Put",
		"userIdentity": {"principalId": "app"}, "requestParameters": {"sourceIPAddress": "192.0.2.7"},
		"responseElements": {"x-amz-request-id": "00065F1A2B3C4D5E0000000000000007", "x-amz-id-2": "00065F1A2B3C4D5E0000000000000007"},
		"s3": {"s3SchemaVersion": "1.0", "configurationId": "rule",
			"bucket": {"name": "photos", "arn": "arn:aws:s3:::photos", "ownerIdentity": {"principalId": "owner"}},
			"object": {"key": "summer/a+b%2Bc.jpg", "size": 0, "eTag": "d41d", "versionId": "v1", "sequencer": "00065F1A2B3C4D5E0000000000000007"}}}]}`
	got := sent(t, metadata.Target{}, upload)
	if !reflect.DeepEqual(decode[any](t, got.body), decode[any](t, []byte(want))) || got.header.Get("Content-Type") != "application/json" {
		t.Errorf("got %v\n%s", got.header, got.body)
	}
	removal := upload
	removal.Event = metadata.Removed
	if got := string(sent(t, metadata.Target{}, removal).body); strings.Contains(got, "size") || strings.Contains(got, "eTag") {
		t.Errorf("a removal is %s", got)
	}
}

func TestMinIOsClientDecodesMessages(t *testing.T) {
	type message struct {
		EventName, Key string
		notification.Info
	}
	for _, key := range []string{"a b+c", "100%/%2F", "../a//./b", "é\u2028<&>\"\\", "\x01\n"} {
		c := upload
		c.Key, c.Size, c.ContentType, c.User = key, 7, "image/jpeg", []metadata.Pair{{Name: "taken-by", Value: "me"}}
		m := decode[message](t, sent(t, metadata.Target{Form: metadata.MinIOForm}, c).body)
		r := m.Records[0]
		o := r.S3.Object
		decoded, _ := url.QueryUnescape(o.Key)
		got := []any{m.EventName, m.Key, r.EventName, r.EventSource, decoded, o.Size, o.ContentType, o.UserMetadata["X-Amz-Meta-Taken-By"], r.S3.Bucket.Name}
		put := string(notification.ObjectCreatedPut)
		if want := []any{put, "photos/" + key, put, "minio:s3", key, int64(7), "image/jpeg", "me", "photos"}; !reflect.DeepEqual(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTestEventHasNoRecord(t *testing.T) {
	for form, records := range map[metadata.MessageForm]any{metadata.AmazonForm: nil, metadata.MinIOForm: []any{}} {
		got := received(t, metadata.Target{Form: form, Secret: token}, func(s *Sender) error { return s.Test(t.Context()) })
		m := decode[map[string]any](t, got.body)
		if m["Event"] != "s3:TestEvent" || !reflect.DeepEqual(m["Records"], records) || got.header.Get("Webhook-Signature") == "" {
			t.Errorf("got %v\n%s", got.header, got.body)
		}
	}
}

// The values are those with which the libraries of Standard Webhooks are tested.
func TestSignatureIsTheStandards(t *testing.T) {
	key, err := signingKey("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", false)
	got := sign(key, "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`))
	if err != nil || got != "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestRequestsAreSignedOrCarryTheToken(t *testing.T) {
	for _, c := range []struct {
		target             metadata.Target
		key, authorization string
	}{
		{target: metadata.Target{}},
		{target: metadata.Target{Secret: "whsec_a2V5cw=="}, key: "keys"},
		{target: metadata.Target{Secret: "bare"}, key: "bare"},
		{target: metadata.Target{Secret: "whsec_!", Bearer: true}, authorization: "Bearer whsec_!"},
	} {
		got := sent(t, c.target, upload)
		h, signature := got.header, ""
		if c.key != "" {
			signature = sign([]byte(c.key), h.Get("Webhook-Id"), h.Get("Webhook-Timestamp"), got.body)
		}
		seconds, _ := strconv.ParseInt(h.Get("Webhook-Timestamp"), 10, 64)
		if h.Get("Webhook-Signature") != signature || h.Get("Authorization") != c.authorization || time.Since(time.Unix(seconds, 0)).Abs() > time.Minute {
			t.Errorf("with the secret %q the headers are %v", c.target.Secret, h)
		}
	}
}

func TestOnlyARepeatHasTheSameID(t *testing.T) {
	id := func(target metadata.TargetID, c metadata.Change) string {
		return sent(t, metadata.Target{ID: target}, c).header.Get("Webhook-Id")
	}
	later := upload
	later.Sequencer = "00065F1A2B3C4D5E0000000000000008"
	if first := id(1, upload); first != id(1, upload) || first == id(2, upload) || first == id(1, later) || strings.Contains(first, ".") {
		t.Errorf("the ids are %q", []string{first, id(1, upload), id(2, upload), id(1, later)})
	}
}

func TestStatusDecidesTheOutcome(t *testing.T) {
	var status, calls atomic.Int64
	s := newSender(t, metadata.Target{Secret: token, Bearer: true}, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(int(status.Load()))
		for err := error(nil); err == nil; { // an answer without an end
			_, err = io.WriteString(w, r.Header.Get("Authorization"))
		}
	})))
	for want, statuses := range map[string][]int64{"taken": {200, 202, 204}, "rejected": {400, 404, 413, 422, 500}, "away": {301, 307, 401, 429, 502, 503}} {
		for _, code := range statuses {
			status.Store(code)
			got, err := "away", s.Send(t.Context(), upload)
			if err == nil {
				got = "taken"
			} else if feed.IsRejection(err) {
				got = "rejected"
			}
			if got != want || calls.Swap(0) != 1 || err != nil && strings.Contains(err.Error(), token) {
				t.Errorf("status %d counts as %s, want %s after one request: %v", code, got, want, err)
			}
		}
	}
}

func TestFrozenReceiverIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go io.Copy(io.Discard, far)
		s, err := New(metadata.Target{URL: "http://localhost/?token=" + token}, func(context.Context, string, string) (net.Conn, error) { return near, nil })
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := s.Send(t.Context(), upload); err != errTimeout || time.Since(began) != timeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestOnlyTheTargetsAuthorityIsTrusted(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := newSender(t, metadata.Target{CA: string(ca)}, server).Test(t.Context()); err != nil {
		t.Error(err)
	}
	if err := newSender(t, metadata.Target{}, server).Test(t.Context()); err == nil || !strings.Contains(err.Error(), "certificate") || strings.Contains(err.Error(), token) {
		t.Errorf("without the authority: %v", err)
	}
}

func TestBadDefinitionsAreRefusedWithoutTheirSecrets(t *testing.T) {
	for want, target := range map[string]metadata.Target{
		"URL":    {URL: "http://localhost:port/?token=" + token},
		"base64": {URL: "http://localhost", Secret: "whsec_" + token + "!"},
		"PEM":    {URL: "http://localhost", CA: "none"},
	} {
		if _, err := New(target, nil); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token) {
			t.Errorf("want an error about %s, got %v", want, err)
		}
	}
}

// The values are those of MinIO's cmd/event-notification.go and internal/event/target/webhook.go.
func TestOnlyTheExactFormDiffersFromThatOfTheRelease(t *testing.T) {
	c := upload
	c.ContentType, c.Headers = "image/jpeg", []metadata.Pair{{Name: "Cache-Control", Value: "no-store"}}
	for exact, want := range map[bool]string{
		false: "Bearer Basic dTpw summer/a+b%2Bc.jpg map[] 2.1  map[sourceIPAddress:192.0.2.7]",
		true:  "Basic dTpw summer%2Fa+b%2Bc.jpg map[cache-control:no-store content-type:image/jpeg] 2.0 192.0.2.7 map[principalId:app region: sourceIPAddress:192.0.2.7]",
	} {
		request := sent(t, metadata.Target{Form: metadata.MinIOForm, Exact: exact, Bearer: true, Secret: "Basic dTpw"}, c)
		r := decode[notification.Info](t, request.body).Records[0]
		got := fmt.Sprintln(request.header.Get("Authorization"), r.S3.Object.Key, r.S3.Object.UserMetadata, r.EventVersion, r.Source.Host, r.RequestParameters)
		if got != want+"\n" {
			t.Errorf("got  %swant %s", got, want)
		}
	}
	c.Event = metadata.Removed
	got := sent(t, metadata.Target{Form: metadata.MinIOForm, Exact: true, Bearer: true, Secret: token}, c)
	if strings.Contains(string(got.body), "userMetadata") || got.header.Get("Authorization") != "Bearer "+token {
		t.Errorf("a removal is %v %s", got.header, got.body)
	}
}

func TestRetryAfterNamesTheWait(t *testing.T) {
	const date = "Wed, 04 Mar 2026 05:06:07 GMT"
	for _, c := range []struct {
		status  int
		value   string
		least   time.Duration
		allKeys bool
	}{
		{429, "120", 2 * time.Minute, true},
		{503, "Wed, 04 Mar 2026 05:07:07 GMT", time.Minute, true},
		{503, "99999999999999999999", math.MaxUint32 * time.Second, true},
		{400, "7", 7 * time.Second, false},
		{503, "Wed, 04 Mar 2026 05:00:00 GMT", 0, false},
		{503, "-5", 0, false},
		{503, "soon", 0, false},
		{200, "7", 0, false},
	} {
		err := newSender(t, metadata.Target{}, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", c.value)
			w.Header().Set("Date", date)
			w.WriteHeader(c.status)
		}))).Send(t.Context(), upload)
		wait, _ := errors.AsType[*feed.WaitError](err)
		wait = cmp.Or(wait, new(feed.WaitError))
		if wait.Least != c.least || wait.AllKeys != c.allKeys || feed.IsRejection(err) != (c.status == 400) || (err == nil) != (c.status == 200) {
			t.Errorf("%d with %q: %v, %+v", c.status, c.value, err, *wait)
		}
	}
}

// The test runs the function that TARGETS.md prints.
func TestThePagesCheckTakesEachSecretThatSigns(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip(err)
	}
	page, err := os.ReadFile("../../../../daemon/docs/reference/TARGETS.md")
	if err != nil {
		t.Fatal(err)
	}
	_, program, _ := strings.Cut(string(page), "```python\n")
	program, _, _ = strings.Cut(program, "```")
	program += "import json, sys\nh, body = json.load(sys.stdin)\n" +
		"print([s for s in sys.argv[1:] if is_genuine(s + '\\n', {k.lower(): v[0] for k, v in h.items()}, body.encode())])"
	for _, c := range []struct {
		overlap time.Duration
		want    string
	}{{time.Hour, "['whsec_bmV3', 'b2xk']"}, {-time.Second, "['whsec_bmV3']"}} {
		var target metadata.Target
		target.Overlap("whsec_bmV3", "b2xk", time.Now().Add(c.overlap)) // 0.4.0 took the old one, and signs with its text
		got := sent(t, target, upload)
		input, _ := json.Marshal([]any{got.header, string(got.body)})
		check := exec.CommandContext(t.Context(), python, "-c", program, "whsec_bmV3", "b2xk", "whsec_b2xk")
		check.Stdin = bytes.NewReader(input)
		if out, err := check.CombinedOutput(); err != nil || string(out) != c.want+"\n" {
			t.Errorf("with an overlap of %v it takes %s: %v", c.overlap, out, err)
		}
	}
}
