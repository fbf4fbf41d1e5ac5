// Package alerts tells the owner of a store about the problems of its status.
//
// Every master runs a Watcher, and measures how long each problem lasts. So a failover loses nothing. The leader
// sends first, and notes what it has told. Any other master waits for its turn, and stays silent if it finds
// that note. Nothing is queued: a channel that has failed gets the state of the time at which it works again.
//
//	status.go    what a Watcher sees
//	tracker.go   when a problem is due, and when it has ended
//	memory.go    how those waits outlast a restart
//	report.go    what a message says
//	outlet.go    when one channel gets a message
package alerts

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/channel"
	"weedd/volume/base/pace"
	"weedd/volume/base/textfile"
)

const (
	checkInterval = 20 * time.Second
	beatInterval  = time.Minute
	// longestStep is the most that one status counts for, as when the host has slept.
	longestStep = time.Minute
)

// Settings are the section [alerts] of the configuration.
type Settings struct {
	To        []channel.Address `mapstructure:"to"`
	Heartbeat channel.Address   `mapstructure:"heartbeat"`
	Name      string            `mapstructure:"name"` // of the store in messages; "" for the host's name
}

// IsOn reports whether anybody is told anything.
func (s Settings) IsOn() bool { return len(s.To) > 0 || s.Heartbeat != "" }

// Faults returns a sentence for each file of a URL that this process cannot use.
func (s Settings) Faults() (faults []string) {
	for i, to := range s.To {
		if err := to.Check(); err != nil {
			faults = append(faults, fmt.Sprintf("no message can be sent to %s of alerts.to: %v", channelName(i, to), err))
		}
	}
	if s.Heartbeat != "" {
		if err := s.Heartbeat.CheckHeartbeat(); err != nil {
			faults = append(faults, fmt.Sprintf("alerts.heartbeat (%s) cannot be sent: %v", s.Heartbeat, err))
		}
	}
	return faults
}

// Notes are the states that the masters share.
type Notes interface {
	// State returns the last state that any master has noted about a topic; "" for none.
	State(topic string) string
	// Observe notes a new state, with the note that describe returns.
	Observe(topic, state string, describe func(was string) cluster.Note)
}

// Options configure a Watcher.
type Options struct {
	Settings func() Settings // as they are now
	Status   func(context.Context) Status
	Notes    Notes            // nil if nothing is shared
	Waits    File             // nil if they begin anew at each start
	Now      func() time.Time // the masters' time
	Address  string           // of this host
	Network  channel.Network
	Log      *slog.Logger
}

// Watcher sends the messages of one process. Safe for concurrent use.
type Watcher struct {
	Options
	host string // its name

	// Only Run uses these.
	tracker   tracker
	outlets   []*outlet
	beatAt    time.Time
	beatFails bool

	mu       sync.Mutex
	failures []cluster.ViewProblem
}

// New returns a Watcher. It does nothing before Run.
func New(o Options) *Watcher {
	host, _ := os.Hostname()
	return &Watcher{Options: o, host: cmp.Or(host, o.Address)}
}

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var memory *memory
	if w.Waits != nil {
		memory = newMemory(w.Waits)
		memory.restore(&w.tracker)
		var writing sync.WaitGroup
		defer writing.Wait()
		writing.Go(func() { memory.write(ctx) })
	}
	for last := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-pace.AfterTick(checkInterval):
		}
		step := min(time.Since(last), longestStep)
		last = time.Now()
		w.check(ctx, step)
		if memory != nil {
			memory.note(&w.tracker)
		}
	}
}

// check looks at the status once, and sends what is due.
func (w *Watcher) check(ctx context.Context, step time.Duration) {
	settings := w.Settings()
	w.setOutlets(settings.To)
	defer w.publishFailures()
	if !settings.IsOn() {
		w.tracker = tracker{}
		return
	}
	status := w.Status(ctx)
	if ctx.Err() != nil { // the status may be that of the stop
		return
	}
	w.tracker.observe(status, step)
	var sends sync.WaitGroup
	for _, o := range w.outlets {
		sends.Go(func() { o.serve(ctx, status) })
	}
	sends.Wait()
	if status.Leads && settings.Heartbeat != "" && w.reachesOwner() {
		w.beat(ctx, settings.Heartbeat)
	}
}

// setOutlets makes an outlet for each channel. One that was configured before keeps its state.
func (w *Watcher) setOutlets(to []channel.Address) {
	var outlets []*outlet
	for i, address := range to {
		o := &outlet{Watcher: w, address: address}
		if old := slices.IndexFunc(w.outlets, func(o *outlet) bool { return o.address == address }); old >= 0 {
			o = w.outlets[old]
		}
		o.name = channelName(i, address)
		o.checkURL()
		outlets = append(outlets, o)
	}
	w.outlets = outlets
}

// channelName is what the log and the status call the channel with this index in Settings.To.
func channelName(index int, address channel.Address) string {
	if address.IsFile() {
		return fmt.Sprintf("channel %d (%s)", index+1, address)
	}
	return fmt.Sprintf("channel %d", index+1)
}

// reachesOwner reports whether the owner learns what is wrong. Otherwise the heartbeat stops, which tells them.
func (w *Watcher) reachesOwner() bool {
	if len(w.outlets) == 0 {
		return !w.tracker.hasDueError()
	}
	return slices.ContainsFunc(w.outlets, func(o *outlet) bool { return o.fault() == nil })
}

func (w *Watcher) beat(ctx context.Context, to channel.Address) {
	if time.Since(w.beatAt) < beatInterval-checkInterval/2 {
		return
	}
	w.beatAt = time.Now()
	err := w.Network.Beat(ctx, to)
	if err != nil && !w.beatFails && ctx.Err() == nil {
		w.Log.Warn("the heartbeat cannot be sent", "err", err)
	}
	w.beatFails = err != nil
}

func (w *Watcher) publishFailures() {
	var failures []cluster.ViewProblem
	for _, o := range w.outlets {
		if o.fault() != nil {
			failures = append(failures, o.problem())
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures = failures
}

// Problems returns a warning for each channel whose URL is unusable, or that has failed and no master has reached since.
func (w *Watcher) Problems() []cluster.ViewProblem {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.failures)
}

// subject returns the subject of a message about the store.
func (w *Watcher) subject(news string) string {
	return textfile.EscapeLine(fmt.Sprintf("weedd %s: %s", cmp.Or(w.Settings().Name, "on "+w.host), news))
}

// signature names the sender, since both sides of a partition may speak.
func (w *Watcher) signature() string {
	return textfile.EscapeLine(fmt.Sprintf("Sent by %s (%s), where weedd status shows more.", w.host, w.Address)) + "\n"
}

// Test sends a message to each channel, and one heartbeat.
func (w *Watcher) Test(ctx context.Context) []cluster.AlertTest {
	settings := w.Settings()
	if !settings.IsOn() {
		return []cluster.AlertTest{{Host: w.Address, Error: "its configuration has neither alerts.to nor alerts.heartbeat"}}
	}
	message := channel.Message{Subject: w.subject("a test"), Body: func(int) string {
		return "This channel works. Problems of the store will arrive in the same way.\n\n" + w.signature()
	}}
	results := make([]cluster.AlertTest, len(settings.To))
	var sends sync.WaitGroup
	for i, to := range settings.To {
		sends.Go(func() { results[i] = w.testResult(channelName(i, to), w.Network.Send(ctx, to, message)) })
	}
	var beat []cluster.AlertTest
	if settings.Heartbeat != "" {
		beat = append(beat, w.testResult("heartbeat", w.Network.Beat(ctx, settings.Heartbeat)))
	}
	sends.Wait()
	return append(results, beat...)
}

func (w *Watcher) testResult(name string, err error) cluster.AlertTest {
	result := cluster.AlertTest{Host: w.Address, Channel: name}
	if err != nil {
		result.Error = err.Error()
	}
	return result
}
