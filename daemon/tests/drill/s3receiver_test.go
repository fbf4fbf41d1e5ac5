//go:build e2e

package drill

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume/base/vnet/faultnet"
)

// This file is the application behind the webhook, and its faults.

var receiverAddr = netip.MustParseAddrPort("127.9.1.3:8000")

// An announcement is the record of an event.
type announcement struct {
	bucket, key, name string
	sequencer         string
	version, etag     string
	size              int
}

// receiver takes the events, and checks their signatures. Safe for concurrent use.
type receiver struct {
	w       *world
	process *faultnet.Host // nil while it is down; only the goroutine of the steps uses it
	server  *http.Server
	key     int // of webhookKeys, which the webhook got last; likewise

	testSignatures atomic.Int64 // of the last test event

	mu       sync.Mutex
	random   *rand.Rand
	accepted []announcement // in the order of their first deliveries
	texts    map[string]string
	mood     mood
	rejected string // the bucket and key that rejectsOneKey has met first
}

// A mood is how the receiver answers.
type mood int

const (
	willing mood = iota
	rejectsOneKey
	erratic // it is slow, fails, or loses its answers
)

func newReceiver(w *world) *receiver {
	return &receiver{w: w, random: rand.New(rand.NewPCG(w.shape.seed, 11)), texts: map[string]string{}}
}

func (r *receiver) start() {
	if r.process != nil {
		return
	}
	r.process, r.server = r.w.net.Host(receiverAddr.Addr()), &http.Server{Handler: r}
	listener, err := r.process.Listen(receiverAddr.String(), net.KeepAliveConfig{})
	r.w.must(err)
	go r.server.Serve(listener)
}

func (r *receiver) stop() {
	if r.process != nil {
		r.process.Kill()
		r.server.Close()
		r.process = nil
	}
}

func (r *receiver) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	signatures := r.checkSignatures(request.Header, body)
	var message struct{ Records []json.RawMessage }
	r.w.must(json.Unmarshal(body, &message))
	if len(message.Records) == 0 {
		r.testSignatures.Store(int64(signatures))
	}
	for _, record := range message.Records {
		a := r.parse(record)
		delay, status := r.decide(a)
		time.Sleep(delay)
		r.w.journal.detail("event %+v: %d", a, status)
		if status >= http.StatusBadRequest {
			response.WriteHeader(status)
			return
		}
		r.accept(a, string(record))
		if status == answerLost {
			panic(http.ErrAbortHandler)
		}
	}
}

func (r *receiver) parse(record []byte) announcement {
	var e struct {
		EventName string
		S3        struct {
			Bucket struct{ Name string }
			Object struct {
				Key, ETag, VersionID, Sequencer string
				Size                            int
			}
		}
	}
	r.w.must(json.Unmarshal(record, &e))
	o := e.S3.Object
	key, err := url.QueryUnescape(o.Key)
	r.w.must(err)
	return announcement{bucket: e.S3.Bucket.Name, key: key, name: e.EventName, sequencer: o.Sequencer, version: o.VersionID, etag: o.ETag, size: o.Size}
}

// answerLost stands for an event that the receiver takes, and does not acknowledge.
const answerLost = 0

func (r *receiver) decide(a announcement) (delay time.Duration, status int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mood == rejectsOneKey && r.rejected == "" {
		r.rejected = a.bucket + "/" + a.key
	}
	switch {
	case r.mood == rejectsOneKey && r.rejected == a.bucket+"/"+a.key:
		return 0, http.StatusBadRequest
	case r.mood == erratic:
		delay = time.Duration(r.random.IntN(oneOf(r.random, 5, 1000))) * time.Millisecond
		return delay, oneOf(r.random, http.StatusOK, http.StatusOK, http.StatusOK, answerLost, http.StatusInternalServerError, http.StatusServiceUnavailable)
	}
	return 0, http.StatusOK
}

func (r *receiver) accept(a announcement, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := fmt.Sprint(a.bucket, "/", a.key, " ", a.sequencer)
	switch first, isRepeat := r.texts[id]; {
	case !isRepeat:
		r.texts[id], r.accepted = text, append(r.accepted, a)
	case first != text:
		r.w.fail(checkEvents, "two events have one sequencer:\n%s\n%s", first, text)
	}
}

// byKey returns the events of each key, in the order of their first deliveries.
func (r *receiver) byKey() map[objectName][]announcement {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[objectName][]announcement{}
	for _, a := range r.accepted {
		name := objectName{a.bucket, a.key}
		all[name] = append(all[name], a)
	}
	return all
}

// setMood returns the key that the last mood has rejected, if any.
func (r *receiver) setMood(m mood) (rejected string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rejected, r.mood, r.rejected = r.rejected, m, ""
	return rejected
}

// upsetReceiver lets the receiver be erratic, frozen or down.
func upsetReceiver(w *world, _ *host, s step) {
	if w.events == nil || w.events.receiver.process == nil {
		return
	}
	r := w.events.receiver
	w.upsetTarget()
	switch p := r.process; s.pick % 3 {
	case 0:
		r.setMood(erratic)
		w.later(s.lasts, "the receiver is erratic", func() { r.setMood(willing) })
	case 1:
		p.Freeze(true)
		w.later(s.lasts, "the receiver is frozen", func() { p.Freeze(false) })
	case 2:
		r.stop()
		w.later(s.lasts, "the receiver is down", r.start)
	}
}

// rejectKey lets the receiver reject the next key that it hears of. If that is the only trouble, no other key may wait.
func rejectKey(w *world, _ *host, s step) {
	if w.events == nil {
		return
	}
	w.upsetTarget()
	w.events.receiver.setMood(rejectsOneKey)
	w.later(s.lasts, "the receiver rejects a key", func() {
		if rejected := w.events.receiver.setMood(willing); w.chapter.upsets == 1 && !w.chapter.has(^cause(0)) {
			w.events.checkPrompt(rejected)
		}
	})
}
