package mirror

import (
	"sync"
	"time"

	"weedd/daemon/s3/targets/feed"
)

// The pause of a key whose attempts fail doubles. These are the bytes a second that the attempts cost, at first and in the end.
const (
	firstWaste = 1 << 20
	lastWaste  = 4 << 10
)

// pauses has the last pause, in seconds, of each key whose attempts have moved bytes in vain.
type pauses struct{ byKey sync.Map }

// after notes the outcome of an attempt that has moved so many bytes. It returns err, with the pause that those call for.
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
