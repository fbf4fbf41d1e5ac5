package lazy

import (
	"sync"
	"time"
)

// lookAgain is how long a Patience lasts at most.
const lookAgain = 100 * time.Millisecond

// Patience is a shared timer for callers that wait for a result that nearly always comes soon.
// A caller first waits for the result or End. Only after End does it also wait on its context,
// because creating a context with a timer would cost more than the usual wait. The zero value is
// ready to use.
type Patience struct {
	mu   sync.Mutex
	over chan struct{} // nil while no timer runs
}

// End returns a channel that is closed after 100 ms at the latest.
func (p *Patience) End() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.over == nil {
		over := make(chan struct{})
		p.over = over
		time.AfterFunc(lookAgain, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.over = nil
			close(over)
		})
	}
	return p.over
}
