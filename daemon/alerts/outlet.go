package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/channel"
)

const (
	// messageGap is the shortest time between two messages to a channel, and between two attempts.
	messageGap = 5 * time.Minute
	// reminderGap is the time after which an error is told again.
	reminderGap = 24 * time.Hour
	// turnLength is enough for a master to notice, to send, and to pass on its note.
	turnLength = time.Minute
)

// channelFails is the type of the problem of a channel that cannot deliver.
const channelFails = "alerts-failing"

// outlet is one channel, with what this Watcher knows of it.
type outlet struct {
	*Watcher
	address channel.Address
	name    string

	sent         record    // the last message from here
	waitingSince time.Time // since when a message is needed; zero while none is
	// toldAlone has what was sent from here since a leader last answered. A leader that only this master cannot
	// reach ends those problems, and they must not begin again each time.
	toldAlone map[identity]bool

	badURL       error     // why its file cannot be used
	failure      error     // of the last attempt; nil once any master has delivered
	failedAt     time.Time // of that attempt
	failingSince time.Time // by the masters' time
}

// checkURL notices a file that is unreadable or has no valid URL, before a message depends on it.
func (o *outlet) checkURL() {
	err := o.address.Check()
	if err != nil && o.badURL == nil {
		o.Log.Warn("the URL of a channel cannot be used", "channel", o.name, "err", err)
	}
	o.badURL = err
}

// fault says why messages do not reach the channel; nil if they may.
func (o *outlet) fault() error { return cmp.Or(o.badURL, o.failure) }

// serve sends a message if the channel needs one, and it is this master's turn.
func (o *outlet) serve(ctx context.Context, status Status) {
	told := o.lastTold()
	if o.failure != nil && told.At.After(o.failingSince) {
		o.failure = nil
	}
	if status.HasLeader {
		o.toldAlone = nil
	}
	r := o.tracker.compare(told, o.skips)
	age := o.Now().Sub(told.At).Abs()
	needsReminder := slices.ContainsFunc(r.lasts, (*trouble).isError) && age >= reminderGap
	needsMessage := r.hasNews() || needsReminder || o.failure != nil
	if !needsMessage || age < messageGap {
		o.waitingSince = time.Time{}
		return
	}
	if o.waitingSince.IsZero() {
		o.waitingSince = time.Now()
	}
	if o.isTurnOf(status.Turn) {
		o.send(ctx, status, r)
	}
}

// isTurnOf reports whether the master that has this turn may send now. After a failure all masters have waited for
// long enough, so they then go by the clock.
func (o *outlet) isTurnOf(turn int) bool {
	if o.failure == nil {
		return time.Since(o.waitingSince) >= time.Duration(turn)*turnLength
	}
	intoRound := o.Now().Sub(o.Now().Truncate(messageGap))
	return intoRound.Truncate(turnLength) == time.Duration(turn)*turnLength%messageGap && time.Since(o.failedAt) > turnLength
}

// skips reports whether a problem is no news to this channel.
func (o *outlet) skips(id identity) bool {
	return id.Type == channelFails && id.About == o.name || o.toldAlone[id]
}

func (o *outlet) topic() string { return "told " + o.address.ID() }

// lastTold returns the newest record of any master. It ignores one from a clock that was far ahead.
func (o *outlet) lastTold() record {
	var shared record
	if o.Notes == nil || json.Unmarshal([]byte(o.Notes.State(o.topic())), &shared) != nil {
		return o.sent
	}
	if shared.At.After(o.sent.At) && shared.At.Before(o.Now().Add(time.Hour)) {
		return shared
	}
	return o.sent
}

func (o *outlet) send(ctx context.Context, status Status, r report) {
	signature := o.signature()
	if o.failure != nil {
		signature = fmt.Sprintf("Messages to this channel have failed since %s; weedd events shows that time.\n%s",
			o.failingSince.Format("2006-01-02 15:04 MST"), signature)
	}
	err := o.Network.Send(ctx, o.address, channel.Message{
		Subject: o.subject(r.headline(status.Health)), Urgent: r.hasError(),
		Body: func(limit int) string { return r.text(signature, limit) },
	})
	switch {
	case err == nil:
		o.noteDelivery(status, r, nil)
	case errors.Is(err, channel.ErrPartly): // another attempt would repeat it for the others
		o.Log.Warn("a message to the owner was refused for a recipient", "channel", o.name, "err", err)
		o.noteDelivery(status, r, err)
	case ctx.Err() == nil:
		o.noteFailure(err)
	}
}

func (o *outlet) noteFailure(err error) {
	if o.failure == nil {
		o.failingSince = o.Now()
		o.Log.Warn("a message to the owner cannot be sent; weedd tries again", "channel", o.name, "err", err)
	}
	o.failure, o.failedAt = err, time.Now()
}

// noteDelivery remembers what the channel was told. refusal is nil unless some recipients did not get it.
func (o *outlet) noteDelivery(status Status, r report, refusal error) {
	o.Log.Info("a message was sent to the owner", "channel", o.name, "health", status.Health)
	o.failure, o.waitingSince = nil, time.Time{}
	o.sent = record{At: o.Now().Round(0), Problems: r.told}
	if !status.HasLeader {
		o.rememberAlone(r.begun)
	}
	if state, err := json.Marshal(o.sent); err == nil && o.Notes != nil {
		o.Notes.Observe(o.topic(), string(state), func(string) cluster.Note {
			what := fmt.Sprintf("Master %s has sent a message to %s: %s", o.Address, o.name, status.Health)
			note := cluster.Note{Kind: cluster.EventProblem, Severity: cluster.SeverityInfo, What: what}
			if refusal != nil {
				note.Severity, note.What = cluster.SeverityWarn, fmt.Sprintf("%s (%v)", what, refusal)
			}
			return note
		})
	}
}

func (o *outlet) rememberAlone(troubles []*trouble) {
	if o.toldAlone == nil {
		o.toldAlone = map[identity]bool{}
	}
	for _, t := range troubles {
		o.toldAlone[t.identity] = true
	}
}

func (o *outlet) problem() cluster.ViewProblem {
	return cluster.ViewProblem{
		Type: channelFails, About: o.name, Severity: cluster.SeverityWarn,
		What: fmt.Sprintf("messages do not reach %s of alerts.to", o.name),
		First: fmt.Sprintf("remove the cause, and this ends within five minutes; weedd alerts test tries it now (%v)",
			o.fault()),
	}
}
