package webhook

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/notification"

	"weedd/cluster/names"
	"weedd/cluster/s3/feed"
)

const token = "s3cr3t"

var upload = names.Change{
	Sequencer: "00065F1A2B3C4D5E0000000000000007", Event: names.CreatedByPut, Time: time.Date(2026, 3, 4, 5, 6, 7, 89e6, time.UTC),
	Bucket: "photos", Key: "summer/a b+c.jpg", Version: "v1", ETag: "d41d", Principal: "app", Address: "192.0.2.7", BucketOwner: "owner", RuleID: "rule",
}

type request struct {
	header http.Header
	body   []byte
}

// newSender returns the Sender of a target whose receiver is a server of the test.
func newSender(t *testing.T, target names.Target, server *httptest.Server) *Sender {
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
func received(t *testing.T, target names.Target, call func(*Sender) error) request {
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

func sent(t *testing.T, target names.Target, c names.Change) request {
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
	got := sent(t, names.Target{}, upload)
	if !reflect.DeepEqual(decode[any](t, got.body), decode[any](t, []byte(want))) || got.header.Get("Content-Type") != "application/json" {
		t.Errorf("got %v\n%s", got.header, got.body)
	}
	removal := upload
	removal.Event = names.Removed
	if got := string(sent(t, names.Target{}, removal).body); strings.Contains(got, "size") || strings.Contains(got, "eTag") {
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
		c.Key, c.Size, c.ContentType, c.User = key, 7, "image/jpeg", []names.Pair{{Name: "taken-by", Value: "me"}}
		m := decode[message](t, sent(t, names.Target{Form: names.MinIOForm}, c).body)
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
	for form, records := range map[names.MessageForm]any{names.AmazonForm: nil, names.MinIOForm: []any{}} {
		got := received(t, names.Target{Form: form, Secret: token}, func(s *Sender) error { return s.Test(t.Context()) })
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
		target             names.Target
		key, authorization string
	}{
		{target: names.Target{}},
		{target: names.Target{Secret: "whsec_a2V5cw=="}, key: "keys"},
		{target: names.Target{Secret: "bare"}, key: "bare"},
		{target: names.Target{Secret: "whsec_!", Bearer: true}, authorization: "Bearer whsec_!"},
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
	id := func(target names.TargetID, c names.Change) string {
		return sent(t, names.Target{ID: target}, c).header.Get("Webhook-Id")
	}
	later := upload
	later.Sequencer = "00065F1A2B3C4D5E0000000000000008"
	if first := id(1, upload); first != id(1, upload) || first == id(2, upload) || first == id(1, later) || strings.Contains(first, ".") {
		t.Errorf("the ids are %q", []string{first, id(1, upload), id(2, upload), id(1, later)})
	}
}

func TestStatusDecidesTheOutcome(t *testing.T) {
	var status, calls atomic.Int64
	s := newSender(t, names.Target{Secret: token, Bearer: true}, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
		s, err := New(names.Target{URL: "http://localhost/?token=" + token}, func(context.Context, string, string) (net.Conn, error) { return near, nil })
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
	if err := newSender(t, names.Target{CA: string(ca)}, server).Test(t.Context()); err != nil {
		t.Error(err)
	}
	if err := newSender(t, names.Target{}, server).Test(t.Context()); err == nil || !strings.Contains(err.Error(), "certificate") || strings.Contains(err.Error(), token) {
		t.Errorf("without the authority: %v", err)
	}
}

func TestBadDefinitionsAreRefusedWithoutTheirSecrets(t *testing.T) {
	for want, target := range map[string]names.Target{
		"URL":    {URL: "http://localhost:port/?token=" + token},
		"base64": {URL: "http://localhost", Secret: "whsec_" + token + "!"},
		"PEM":    {URL: "http://localhost", CA: "none"},
	} {
		if _, err := New(target, nil); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token) {
			t.Errorf("want an error about %s, got %v", want, err)
		}
	}
}
