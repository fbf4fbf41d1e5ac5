//go:build e2e

package drill

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/alertstest"
)

// This file checks the messages to the owner. It judges by the status and the promised times alone.

const (
	checkTold  = "told"  // each lasting error is told, and once
	checkQuiet = "quiet" // planned restarts are not told
)

const (
	errorToldAfter = 5 * time.Minute
	stopToldAfter  = 30 * time.Minute
	messageGap     = 5 * time.Minute // at least, between two messages
	tellingTime    = 2 * time.Minute // for a master to notice, and to wait for its turn
)

// inboxAddr is on a host of its own, which no fault hits. Only a master that is frozen cannot reach it.
var inboxAddr = netip.MustParseAddrPort("127.9.1.9:80")

func (w *world) openInbox() {
	l, err := w.net.Host(inboxAddr.Addr()).Listen(inboxAddr.String(), net.KeepAliveConfig{})
	w.must(err)
	w.inbox = alertstest.Serve(l)
}

// A lastingError is one that each status of a neglect has listed, from some time on.
type lastingError struct {
	since    time.Time
	patience time.Duration
	wordings []string
}

// neglect lets the step's time pass without clients, and without an operator who acts. The owner must learn
// of the errors by messages.
func neglect(w *world, _ *host, s step) {
	w.clients.pause()
	w.operator.running.Wait()
	earlier := len(w.inbox.Messages())
	var lasting map[string]lastingError
	for began := time.Now(); time.Since(began) < s.lasts; w.sleep(15 * time.Second) {
		view, _ := w.operator.status()
		lasting = lastingErrors(view, lasting)
		w.checkErrorsAreTold(lasting)
	}
	news := w.inbox.Messages()[earlier:]
	for _, m := range news {
		w.journal.note("message of %v ago: %s\n%s", time.Since(m.At), m.Subject, m.Body)
	}
	for name, e := range lasting {
		if e.isDue() {
			w.journal.note("a lasting error: %s", name)
		}
	}
	if !w.chapter.has(partitioned) {
		w.checkNothingIsRepeated(news)
	}
	w.clients.start()
}

// lastingErrors returns the errors of view by their type and subject, with what was known of them before.
func lastingErrors(view cluster.View, before map[string]lastingError) map[string]lastingError {
	hasPlannedStop := slices.ContainsFunc(view.Problems, func(p cluster.ViewProblem) bool { return p.Planned })
	lasting := map[string]lastingError{}
	for _, p := range view.Problems {
		if p.Severity != cluster.SeverityError {
			continue
		}
		name := p.Type + " " + p.About
		e, isKnown := lasting[name]
		if !isKnown {
			e, isKnown = before[name]
		}
		if !isKnown {
			e = lastingError{since: time.Now(), patience: errorToldAfter}
		}
		if p.Planned || hasPlannedStop && p.About == "" { // the stop, and what it may have caused
			e.patience = stopToldAfter
		}
		if wording := fmt.Sprintf("%.200s", withoutCounts(p.What)); !slices.Contains(e.wordings, wording) {
			e.wordings = append(e.wordings, wording)
		}
		lasting[name] = e
	}
	return lasting
}

// withoutCounts masks the numbers and durations of a sentence, but not its addresses and paths.
func withoutCounts(sentence string) string {
	words := strings.Fields(sentence)
	for i, word := range words {
		if numbers.MatchString(word) && !strings.Contains(word, "127.") && !strings.Contains(word, "/") {
			words[i] = "#"
		}
	}
	return strings.Join(words, " ")
}

func (e lastingError) isDue() bool { return time.Since(e.since) > e.patience+tellingTime }

func (e lastingError) isIn(m alertstest.Message) bool {
	for line := range strings.Lines(m.Body) {
		has := func(wording string) bool { return strings.Contains(withoutCounts(line), wording) }
		if strings.HasPrefix(line, "Error: ") && slices.ContainsFunc(e.wordings, has) {
			return true
		}
	}
	return false
}

func (w *world) checkErrorsAreTold(lasting map[string]lastingError) {
	messages := w.inbox.Messages()
	for name, e := range lasting {
		if !e.isDue() || slices.ContainsFunc(messages, e.isIn) {
			continue
		}
		if len(messages) == 0 || time.Since(messages[len(messages)-1].At) > messageGap+tellingTime {
			w.fail(checkTold, "the status has listed %s for %v, and no message has %q:\n%+v",
				name, time.Since(e.since), e.wordings, messages)
		}
	}
}

func (w *world) checkNothingIsRepeated(messages []alertstest.Message) {
	seen := map[string]bool{}
	for _, m := range messages {
		text, _, _ := strings.Cut(m.Body, "Sent by ")
		if seen[text] {
			w.fail(checkTold, "the masters reach one another, and have sent this twice:\n%s", text)
		}
		seen[text] = true
	}
}

// harmlessSteps are planned restarts, and the steps that only use the store or wait.
var harmlessSteps = []string{"restart", "neglect", "await-whole", "recover-by-advice", "inspect", "fill", "fill-bucket"}

// checkRestartsAreNotTold judges the time before a planned stop or a warning could be due.
func (w *world) checkRestartsAreNotTold(steps []step) {
	if slices.ContainsFunc(steps, func(s step) bool { return !slices.Contains(harmlessSteps, s.verb) }) {
		return
	}
	for _, m := range w.inbox.Messages() {
		if m.At.Sub(w.journal.began) < stopToldAfter {
			w.fail(checkQuiet, "hosts were only restarted as planned, and the owner got: %s\n%s", m.Subject, m.Body)
		}
	}
}
