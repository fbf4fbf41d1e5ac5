package mirror

import (
	"sync"
	"time"

	"weedd/daemon/s3/targets/feed"
)

// A failed attempt has moved its bytes in vain, so its key pauses in proportion to them. The first pause limits that waste to
// firstWaste bytes a second. Each further pause is twice as long, until the waste is down to lastWaste.
const (
	firstWaste = 1 << 20
	lastWaste  = 4 << 10
)

// pauses has the last pause, in seconds, of each key whose attempts have moved bytes in vain.
type pauses struct{ byKey sync.Map }

// after notes the outcome of an attempt that has moved cost bytes. It returns err, as a feed.WaitError if the key must pause.
func (p *pauses) after(key string, err error, cost int64) error {
	if err == nil {
		p.byKey.Delete(key)
	}
	if err == nil || cost < lastWaste {
		return err
	}
	pause := float64(cost) / firstWaste
	if last, found := p.byKey.Load(key); found {
		pause = max(pause, 2*last.(float64))
	}
	pause = min(pause, float64(cost)/lastWaste, feed.MaxWait.Seconds())
	p.byKey.Store(key, pause)
	return &feed.WaitError{Err: err, Least: time.Duration(pause * float64(time.Second))}
}
