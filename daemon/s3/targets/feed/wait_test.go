package feed

import (
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

func TestKeyWaitsAsLongAsItsSenderSays(t *testing.T) {
	for _, err := range []error{
		&WaitError{Err: errRefused, Least: time.Minute},
		Reject(&WaitError{Err: errAway, Least: time.Minute}),
		&WaitError{Err: errAway, Least: time.Minute},
	} {
		runLab(t, metadata.Mirror, func(l *lab) {
			l.answerWith(fail(err))
			l.put("costly")
			l.pass(gatherTime)
			l.answerWith(fail(errRefused))
			l.put("cheap") // its recovery must not shorten the wait
			l.pass(time.Second)
			l.answerWith(accept)
			l.pass(58 * time.Second)
			l.wantReceived(1)
			l.pass(2 * time.Second)
			l.wantAllDelivered()
		})
	}
}

func TestTargetGetsNothingWhileItAsksForAWait(t *testing.T) {
	for asked, want := range map[time.Duration]time.Duration{time.Minute: time.Minute, 100 * MaxWait: MaxWait} {
		runLab(t, metadata.Webhook, func(l *lab) {
			l.answerWith(acceptAfter(time.Second)) // an answer that was on its way does not end the wait
			l.put("slow")
			l.pass(gatherTime)
			l.answerWith(fail(&WaitError{Err: errAway, Least: asked, AllKeys: true}))
			l.put("first")
			l.pass(gatherTime)
			l.answerWith(accept)
			l.put("second")
			l.pass(want - time.Second)
			l.wantReceived(1)
			l.pass(2 * time.Second)
			l.wantAllDelivered()
		})
	}
}
