// Package alertstest receives the messages and heartbeats of a store in tests.
package alertstest

import (
	"io"
	"mime"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"weedd/daemon/alerts/channel"
)

// Secret is a part of each URL of an Inbox. No output of weedd may have it.
const Secret = "s3cr3t-t0pic"

// Message is a message that an Inbox has accepted.
type Message struct {
	At      time.Time
	Subject string
	Body    string
}

// Inbox is a channel for plain text, and the monitor of a heartbeat. Safe for concurrent use.
type Inbox struct {
	server  *http.Server
	address string

	mu       sync.Mutex
	messages []Message
	lastBeat time.Time
	refuses  bool
}

// Serve returns an Inbox that serves l until Close.
func Serve(l net.Listener) *Inbox {
	in := &Inbox{address: l.Addr().String()}
	in.server = &http.Server{Handler: http.HandlerFunc(in.receive)}
	go func() { _ = in.server.Serve(l) }() // it ends with Close
	return in
}

// Close stops the server.
func (in *Inbox) Close() { _ = in.server.Close() }

// Channel returns the value for alerts.to.
func (in *Inbox) Channel() channel.Address {
	return channel.Address("http://" + in.address + "/" + Secret)
}

// Heartbeat returns the value for alerts.heartbeat.
func (in *Inbox) Heartbeat() channel.Address { return in.Channel() + "/beat" }

func (in *Inbox) receive(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	subject, _ := new(mime.WordDecoder).DecodeHeader(r.Header.Get("Title"))
	in.mu.Lock()
	defer in.mu.Unlock()
	switch {
	case r.Method == http.MethodGet:
		in.lastBeat = time.Now()
	case in.refuses || err != nil:
		http.Error(w, r.URL.String(), http.StatusBadGateway)
	default:
		in.messages = append(in.messages, Message{time.Now(), subject, string(body)})
	}
}

// Refuse makes messages fail, or succeed again. Heartbeats always succeed.
func (in *Inbox) Refuse(refuses bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.refuses = refuses
}

// Messages returns all messages so far, the oldest first.
func (in *Inbox) Messages() []Message {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.messages)
}

// LastBeat returns when the last heartbeat came; zero if none has.
func (in *Inbox) LastBeat() time.Time {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.lastBeat
}
