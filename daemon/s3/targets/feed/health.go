package feed

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode"

	"weedd/cluster"
	"weedd/volume/base/pace"
)

// patience is how long failures go on before they are logged. Most end with the next attempt.
const patience = 5 * time.Second

// health is what goes wrong with one target. It logs when that begins, and when it ends.
type health struct {
	log    *slog.Logger
	turned chan struct{} // woken when the target goes down or returns, or is worth a look for another reason

	mu         sync.Mutex
	sendErr    error // the last, while any key fails
	compareErr error
	keys       int       // that fail
	awaySince  time.Time // zero if the target has taken a change since it last seemed down
	began      time.Time // of the present trouble
	logged     bool
	unproved   bool // see Sight
}

// noteSuccess notes a delivery, and how many keys still fail after it.
func (h *health) noteSuccess(keys int) {
	h.update(func() {
		h.keys, h.awaySince = keys, time.Time{}
		if keys == 0 {
			h.sendErr = nil
		}
	})
}

// noteFailure notes an attempt that has failed, and whether that suggests that the target is down.
func (h *health) noteFailure(err error, keys int, away bool) {
	h.update(func() {
		h.sendErr, h.keys = err, keys
		if away && h.awaySince.IsZero() {
			h.awaySince = time.Now()
		}
	})
}

func (h *health) noteComparison(err error) { h.update(func() { h.compareErr = err }) }

func (h *health) noteUnproved(is bool) { h.update(func() { h.unproved = is }) }

func (h *health) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wasAway := !h.awaySince.IsZero()
	change()
	if wasAway == h.awaySince.IsZero() {
		pace.Wake(h.turned)
	}
	switch err := cmp.Or(h.sendErr, h.compareErr); {
	case err == nil:
		if h.logged {
			h.log.Info("a target of S3 works again")
		}
		h.began, h.logged = time.Time{}, false
	case h.began.IsZero():
		h.began = time.Now()
	case !h.logged && time.Since(h.began) >= patience:
		h.log.Warn("a target of S3 fails; its changes wait, and are tried again", "err", oneLine(err))
		h.logged = true
	}
}

func (h *health) describe() (d cluster.S3Delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	d.Unproved = h.unproved
	err := cmp.Or(h.sendErr, h.compareErr)
	if err == nil {
		return d
	}
	d.LastError, d.Promoted, d.SecretUnopened = oneLine(err), errors.Is(err, ErrPromoted), errors.Is(err, errUnopened)
	if !h.awaySince.IsZero() {
		d.FailingSeconds = max(int64(time.Since(h.awaySince)/time.Second), 1)
	} else if h.logged {
		d.Rejected = int64(h.keys)
	}
	return d
}

// oneLine returns a text of err that is safe to show. A target chooses a part of it.
func oneLine(err error) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, fmt.Sprintf("%.500s", err))
}
