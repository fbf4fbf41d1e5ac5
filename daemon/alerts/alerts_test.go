package alerts_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts"
	"weedd/daemon/alerts/alertstest"
	"weedd/daemon/alerts/channel"
	"weedd/volume/base/vnet"
	"weedd/volume/base/vnet/faultnet"
)

// world is three masters that see the same problems, in fake time.
type world struct {
	*testing.T
	inbox    *alertstest.Inbox
	network  channel.Network
	watchers [3]*alerts.Watcher
	stops    [3]func()
	files    [3]file
	read     int // messages that the test has seen

	mu       sync.Mutex
	settings alerts.Settings
	problems []cluster.ViewProblem
	leader   int // -1 for none
	cutOff   int // the master that cannot reach the leader; -1 for none
	notes    map[string]string
}

func inWorld(t *testing.T, test func(w *world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		host := faultnet.New(1).Host(netip.MustParseAddr("127.0.0.1"))
		defer host.Kill()
		l, err := host.Listen("127.0.0.1:80", net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		w := &world{T: t, inbox: alertstest.Serve(l), network: channel.Network{Dial: vnet.DialFunc(host)}, cutOff: -1, notes: map[string]string{}}
		defer w.inbox.Close()
		w.settings = alerts.Settings{To: []channel.Address{w.inbox.Channel()}, Name: "office"}
		for i := range w.watchers {
			w.start(i)
			defer func() { w.stops[i]() }()
		}
		w.wantSilence(10*time.Minute + time.Second) // so the test acts between two checks
		test(w)
	})
}

// file is the part of a master's disk that its Watcher uses.
type file struct {
	text   atomic.Value
	writes atomic.Int64
	hangs  atomic.Pointer[chan struct{}] // a write waits until that is closed
}

func (f *file) Read() (string, error) {
	text, _ := f.text.Load().(string)
	return text, nil
}

func (f *file) Write(text string) error {
	if hangs := f.hangs.Load(); hangs != nil {
		<-*hangs
	}
	f.writes.Add(1)
	f.text.Store(text)
	return nil
}

func masterID(i int) cluster.NodeID { return cluster.NodeID(fmt.Sprint("m", i)) }

func (w *world) start(i int) {
	ctx, cancel := context.WithCancel(w.Context())
	w.watchers[i] = alerts.New(alerts.Options{
		Settings: func() (s alerts.Settings) { w.change(func() { s = w.settings }); return s },
		Status:   func(context.Context) alerts.Status { return w.status(i) },
		Waits:    &w.files[i],
		Notes:    w, Now: time.Now, Address: fmt.Sprint("10.0.0.", i), Network: w.network, Log: slog.New(slog.DiscardHandler),
	})
	var running sync.WaitGroup
	watcher := w.watchers[i]
	running.Go(func() { watcher.Run(ctx) })
	w.stops[i] = func() { cancel(); running.Wait() }
}

func (w *world) status(i int) alerts.Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	v := cluster.View{Problems: w.problems}
	for i := range w.watchers {
		v.Masters = append(v.Masters, cluster.ViewMaster{ID: masterID(i), Alive: true})
	}
	if w.leader < 0 || w.cutOff == i {
		v.Problems = nil
		return alerts.StatusOf(v, false, masterID(i))
	}
	v.Leader.ID = masterID(w.leader)
	return alerts.StatusOf(v, true, masterID(i))
}

func (w *world) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) State(topic string) (state string) {
	w.change(func() { state = w.notes[topic] })
	return state
}

func (w *world) Observe(topic, state string, _ func(string) cluster.Note) {
	w.change(func() { w.notes[topic] = state })
}

func (w *world) list(problems ...cluster.ViewProblem) { w.change(func() { w.problems = problems }) }

func (w *world) pass(d time.Duration) []alertstest.Message {
	time.Sleep(d) // in fake time
	news := w.inbox.Messages()[w.read:]
	w.read += len(news)
	return news
}

func (w *world) wantSilence(d time.Duration) {
	w.Helper()
	if news := w.pass(d); len(news) > 0 {
		w.Fatalf("within %v came %+v", d, news)
	}
}

// wantMessage expects one message within d, which has all the texts.
func (w *world) wantMessage(d time.Duration, texts ...string) alertstest.Message {
	w.Helper()
	news := w.pass(d)
	if len(news) != 1 {
		w.Fatalf("within %v came %d messages: %+v", d, len(news), news)
	}
	for _, text := range texts {
		if !strings.Contains(news[0].Subject+"\n"+news[0].Body, text) {
			w.Fatalf("%q is missing in %+v", text, news[0])
		}
	}
	return news[0]
}

func (w *world) addHeartbeat() { w.change(func() { w.settings.Heartbeat = w.inbox.Heartbeat() }) }

func (w *world) beats() bool { return time.Since(w.inbox.LastBeat()) <= time.Minute }

func deadDisk(path string) cluster.ViewProblem {
	return cluster.ViewProblem{
		Type: "disk-out-of-use", About: path, Severity: cluster.SeverityError, What: "disk " + path + " is dead",
		First: "mount a blank disk", Command: "weedd disk replace " + path,
	}
}

func degraded(volumes int) (problems []cluster.ViewProblem) {
	for i := range volumes {
		problems = append(problems, cluster.ViewProblem{Type: "volume-degraded", Severity: cluster.SeverityWarn, What: fmt.Sprintf("volume %d lacks a copy", i)})
	}
	return problems
}

// plannedStop is what the leader lists while a host is restarted.
func plannedStop(host string) []cluster.ViewProblem {
	return append(degraded(3),
		cluster.ViewProblem{Type: "node-down", About: host, Severity: cluster.SeverityError, Planned: true, What: host + " is down after a planned stop"},
		cluster.ViewProblem{Type: "volume-unreadable", Severity: cluster.SeverityError, What: "volume 9 has no copy"})
}

func TestEachDeadDiskIsToldOnceAndSoIsTheirEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(append(degraded(1000), deadDisk("/d1"))...)
		w.wantSilence(4 * time.Minute)
		m := w.wantMessage(2*time.Minute, "weedd office: 1 error: disk /d1 is dead\nError: disk /d1", "1000 like this one: volume 0", "→ weedd disk replace /d1\n", "(10.0.0.0)")
		if strings.Count(m.Body, "\n") > 8 {
			t.Errorf("the message is long:\n%s", m.Body)
		}
		w.wantSilence(time.Hour)
		w.list(deadDisk("/d1"), deadDisk("/d2"))
		if m := w.wantMessage(6*time.Minute, "Still listed:\nError: disk /d1"); !strings.HasPrefix(m.Body, "Error: disk /d2 is dead\n→ mount") {
			t.Errorf("the news does not come first:\n%s", m.Body)
		}
		w.wantMessage(6*time.Minute, "office: 1 problem no longer listed; now: 2 errors: disk", "No longer listed:\n- 1000 like")
		w.list()
		w.wantSilence(9 * time.Minute)
		w.wantMessage(2*time.Minute, "weedd office: healthy", "- disk /d1 is dead", "- disk /d2 is dead")
		w.wantSilence(50 * time.Hour)
	})
}

func TestOnlyErrorsAreRepeatedDaily(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(append(degraded(1), cluster.ViewProblem{Type: "note", Severity: cluster.SeverityInfo, What: "by the way"})...)
		w.wantSilence(29 * time.Minute)
		if m := w.wantMessage(2*time.Minute, "Warning: volume 0"); strings.Contains(m.Body, "by the way") {
			t.Errorf("mere information is told:\n%s", m.Body)
		}
		w.wantSilence(50 * time.Hour)
		w.list(plannedStop("a")...)
		w.wantSilence(10 * time.Minute)
		w.list(append(degraded(1), deadDisk("/d1"))...)
		w.wantMessage(6 * time.Minute)
		for range 2 {
			w.wantSilence(23 * time.Hour)
			w.wantMessage(time.Hour, "Still listed:", "weedd disk replace /d1")
		}
	})
}

func TestAProblemThatComesAndGoesIsToldOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		for range 30 {
			w.list(deadDisk("/d1"))
			time.Sleep(time.Minute)
			w.list()
			time.Sleep(8 * time.Minute)
		}
		w.wantMessage(0, "Error: disk /d1")
	})
}

func TestARollingRestartIsNotToldButAForgottenHostIs(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, host := range []string{"a", "b", "c", "d", "e"} {
			w.list(plannedStop(host)...)
			w.wantSilence(25 * time.Minute)
			w.list(degraded(3)...)
			w.wantSilence(time.Minute)
		}
		w.list()
		w.wantSilence(time.Hour)
		w.list(plannedStop("a")...)
		w.wantSilence(29 * time.Minute)
		w.wantMessage(2*time.Hour, "a is down after a planned stop", "volume 9 has no copy", "3 like this one")
	})
}

func TestADiskThatDiesDuringARestartIsToldInTime(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(append(plannedStop("a"), deadDisk("/d1"))...)
		w.wantMessage(6*time.Minute, "disk /d1 is dead")
	})
}

func TestFailoversAndRestartsNeitherLoseNorAddAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(deadDisk("/d1"))
		for round := range 20 { // no master leads for as long as five minutes
			time.Sleep(3 * time.Minute)
			w.stops[round%3]()
			w.start(round % 3)
			w.change(func() { w.leader = (round + 1) % 3 })
		}
		w.wantMessage(0, "disk /d1 is dead")
		w.list()
		for i := range w.watchers {
			w.stops[i]()
			w.start(i)
		}
		w.wantMessage(time.Hour, "No longer listed:\n- disk /d1 is dead")
	})
}

// restartAll stops all masters for the time d.
func (w *world) restartAll(d time.Duration) {
	for _, stop := range w.stops {
		stop()
	}
	time.Sleep(d)
	for i := range w.watchers {
		w.start(i)
	}
}

func TestMastersThatKeepDyingStillTell(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(deadDisk("/d1"))
		for range 4 {
			time.Sleep(2 * time.Minute)
			w.restartAll(5 * time.Second)
		}
		w.wantMessage(0, "disk /d1 is dead")
	})
}

func TestAWaitDoesNotOutlastALongStop(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(deadDisk("/d1"))
		w.wantSilence(4 * time.Minute)
		w.restartAll(time.Hour)
		w.wantSilence(4 * time.Minute)
	})
}

func TestOnlyAWaitThatChangesIsWrittenAndNoWriteHoldsUpAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		if n := w.files[0].writes.Load(); n > 0 {
			t.Errorf("a healthy store has written %d times", n)
		}
		hangs := make(chan struct{})
		w.files[0].hangs.Store(&hangs)
		w.list(deadDisk("/d1"))
		w.wantMessage(6*time.Minute, "disk /d1 is dead", "(10.0.0.0)")
		close(hangs)
		w.wantSilence(time.Hour)
		before := w.files[0].writes.Load()
		w.wantSilence(time.Hour)
		if n := w.files[0].writes.Load() - before; n > 0 {
			t.Errorf("a lasting problem has caused %d more writes", n)
		}
	})
}

func TestWithoutALeaderOneMasterSpeaksAndNothingEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.addHeartbeat()
		w.list(deadDisk("/d1"))
		w.wantMessage(time.Hour)
		w.change(func() { w.leader = -1 })
		if m := w.wantMessage(5*time.Hour, "office: no master leads"); strings.Contains(m.Body, "No longer") || w.beats() {
			t.Errorf("the heartbeat goes on (%v), or the disk's problem has ended:\n%s", w.beats(), m.Body)
		}
		w.change(func() { w.leader = 1 })
		w.wantMessage(time.Hour, "No longer listed:\n- no leading master answers", "Still listed:\nError: disk /d1")
		w.change(func() { w.leader = -1 })
		w.wantMessage(time.Hour, "office: no master leads")
	})
}

func TestAMasterThatAloneLacksTheLeaderDoesNotArgueWithIt(t *testing.T) {
	inWorld(t, func(w *world) {
		w.change(func() { w.cutOff = 2 })
		if news := w.pass(10 * time.Hour); len(news) != 2 {
			t.Errorf("want its report and the leader's answer, got %+v", news)
		}
	})
}

func TestADeadChannelIsAProblemAndStopsTheHeartbeat(t *testing.T) {
	inWorld(t, func(w *world) {
		w.addHeartbeat()
		w.inbox.Refuse(true)
		w.wantSilence(time.Hour)
		if !w.beats() {
			t.Error("no heartbeat while nothing is to be told")
		}
		w.list(deadDisk("/d1"))
		w.wantSilence(7 * time.Minute)
		failures := w.watchers[0].Problems()
		if shown := fmt.Sprint(failures); w.beats() || !strings.Contains(shown, "502") || strings.Contains(shown, alertstest.Secret) {
			t.Fatalf("heartbeat %v, problems %v", w.beats(), failures)
		}
		w.list(failures...) // the disk is back, and the leader lists its own failure
		w.wantSilence(time.Hour)
		w.inbox.Refuse(false) // all three are trying by now
		if m := w.wantMessage(6*time.Minute, "have failed since"); strings.Contains(m.Body, "Warning") {
			t.Errorf("a channel that works is told that it fails:\n%s", m.Body)
		}
		w.list()
		w.wantSilence(time.Hour)
		if !w.beats() || slices.ContainsFunc(w.watchers[:], func(m *alerts.Watcher) bool { return m.Problems() != nil }) {
			t.Error("the failure has not ended")
		}
	})
}

func TestAFileWithoutAURLIsAProblemBeforeAMessageIsDue(t *testing.T) {
	inWorld(t, func(w *world) {
		path := filepath.Join(w.TempDir(), "alerts.url")
		settings := alerts.Settings{To: []channel.Address{channel.Address(path)}, Heartbeat: w.inbox.Heartbeat()}
		w.change(func() { w.settings = settings })
		for _, content := range []string{"", string(w.inbox.Channel()), "ntfy://topic"} {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				w.Fatal(err)
			}
			w.wantSilence(2 * time.Minute)
			works := content == string(w.inbox.Channel())
			problems, faults := w.watchers[0].Problems(), settings.Faults()
			if w.beats() != works || (problems == nil) != works || (faults == nil) != works {
				w.Errorf("with %q: heartbeat %v, problems %v, faults %v", content, w.beats(), problems, faults)
			}
		}
	})
}

func TestRefusedUploadsAndLostObjectsAreToldAsErrors(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(cluster.ViewProblem{Type: cluster.UploadsRefused, Severity: cluster.SeverityWarn, What: "nothing fits"},
			cluster.ViewProblem{Type: cluster.ObjectsLost, Severity: cluster.SeverityWarn, What: "a is lost"})
		w.wantMessage(6*time.Minute, "office: uploads are refused", "Error: nothing fits", "Error: a is lost")
		w.wantMessage(24*time.Hour, "Still listed:")
	})
}

func TestABucketNearItsQuotaIsToldOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.list(cluster.ViewProblem{Type: cluster.BucketNearQuota, Severity: cluster.SeverityInfo, What: "bucket a uses 90%"})
		w.wantMessage(31*time.Minute, "office: healthy, but bucket a uses 90%", "Warning: bucket a")
		w.wantSilence(50 * time.Hour)
	})
}

func TestAnotherChannelTellsOfADeadOne(t *testing.T) {
	inWorld(t, func(w *world) {
		w.addHeartbeat()
		w.change(func() { w.settings.To = []channel.Address{"http://127.0.0.1:81/closed", w.inbox.Channel()} })
		w.list(deadDisk("/d1"))
		w.wantMessage(6 * time.Minute)
		w.list(append(w.watchers[0].Problems(), deadDisk("/d1"))...)
		w.wantMessage(time.Hour, "messages do not reach channel 1", "weedd alerts test")
		if !w.beats() {
			t.Error("the heartbeat has stopped, although the owner was told")
		}
	})
}

func TestAHeartbeatWithoutChannelsStopsDuringAnError(t *testing.T) {
	inWorld(t, func(w *world) {
		w.addHeartbeat()
		w.change(func() { w.settings.To = nil })
		for _, step := range []struct {
			problems []cluster.ViewProblem
			beats    bool
		}{{degraded(1), true}, {[]cluster.ViewProblem{deadDisk("/d1")}, false}, {nil, true}} {
			w.list(step.problems...)
			w.wantSilence(time.Hour)
			if w.beats() != step.beats {
				t.Errorf("with %v the heartbeat is %v", step.problems, w.beats())
			}
		}
	})
}

func TestALongMessageLosesWholeProblemsAndNamesStayText(t *testing.T) {
	inWorld(t, func(w *world) {
		problems := []cluster.ViewProblem{deadDisk("/a\r\nError: forged\x1b[2J")}
		for i := range 200 {
			problems = append(problems, deadDisk(fmt.Sprintf("/srv/disk%03d", i)))
		}
		w.list(problems...)
		m := w.wantMessage(time.Hour, `/a\u000d\nError: forged\u001b[2J`, "no room for", "Sent by")
		for line := range strings.Lines(m.Body) {
			if path, ok := strings.CutPrefix(line, "→ weedd disk replace /srv/"); ok && len(path) != len("disk000\n") {
				t.Errorf("a command was cut: %q", line)
			}
		}
		if len(m.Body) > 4096 {
			t.Errorf("%d bytes", len(m.Body))
		}
	})
}
