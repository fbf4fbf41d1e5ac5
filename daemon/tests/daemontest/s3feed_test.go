package daemontest_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/notification"

	"weedd/daemon/tests/daemontest"
)

func TestEventsOutliveTheLeaderOfTheMetadata(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3)
		c.Expect("a target of S3 fails")
		key, leaderID := c.AddS3Key("app"), c.AwaitMetadata().Leader
		i := slices.IndexFunc(c.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == leaderID })
		leader, other := c.Nodes[i], c.Nodes[(i+1)%3]
		request := func(method, target, body string, want int) {
			t.Helper()
			if status, answer, err := other.S3(key, method, target, []byte(body)); status != want {
				t.Fatalf("%s %s: %d %s, %v", method, target, status, answer, err)
			}
		}

		var away atomic.Bool
		var mu sync.Mutex
		seen, got := map[string]bool{}, map[string][]string{}
		listener, err := c.Host("10.9.9.9").Listen("10.9.9.9:80", net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		receiver := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var message notification.Info
			if away.Load() || json.NewDecoder(r.Body).Decode(&message) != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if id := r.Header.Get("Webhook-Id"); len(message.Records) > 0 && !seen[id] {
				event := message.Records[0]
				seen[id], got[event.S3.Object.Key] = true, append(got[event.S3.Object.Key], event.EventName)
			}
		})}
		go receiver.Serve(listener)
		defer receiver.Close()
		awaitEvents := func(want string) {
			t.Helper()
			c.Await("the receiver has the events", func() error {
				mu.Lock()
				defer mu.Unlock()
				if fmt.Sprint(got) != want {
					return fmt.Errorf("it has %v, want %s", got, want)
				}
				return nil
			})
		}

		request(http.MethodPut, "/photos", "", http.StatusOK)
		if err := c.Weedd("s3 target add thumbs --webhook http://10.9.9.9/events --master " + c.MasterList()).Want(0); err != nil {
			t.Fatal(err)
		}
		request(http.MethodPut, "/photos?notification", `<NotificationConfiguration><QueueConfiguration><Queue>arn:weedd:sqs:::thumbs</Queue>
			<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>`, http.StatusOK)
		request(http.MethodPut, "/photos/a", "", http.StatusOK)
		awaitEvents("map[a:[ObjectCreated:Put]]")

		away.Store(true)
		request(http.MethodDelete, "/photos/a", "", http.StatusNoContent)
		request(http.MethodPut, "/photos/b%20c", "", http.StatusOK)
		c.Await("another master shows the error", func() error {
			return c.Weedd("s3 target list --master "+other.Self.MasterHTTP).Want(0, "503 Service Unavailable")
		})
		leader.Kill()
		request(http.MethodPut, "/photos/a", "", http.StatusOK)
		away.Store(false)
		awaitEvents("map[a:[ObjectCreated:Put ObjectRemoved:Delete ObjectCreated:Put] b+c:[ObjectCreated:Put]]")
		c.Await("the feed is empty", func() error {
			return c.Weedd("s3 target list --json --master "+other.Self.MasterHTTP).Want(0, `"backlog": 0`)
		})
	})
}
