package needle

import (
	"sync"
	"weak"
)

// framePool keeps the unused frames of one length. A sync.Pool alone would set one aside for each
// processor, so one upload at a time would take as many frames as the host has cores.
type framePool struct {
	mu     sync.Mutex
	unused []weak.Pointer[Frame] // the one that was used last is at the end
	recent sync.Pool             // never read; it keeps the weak pointers valid until the second garbage collection after a frame's use
}

// get returns the frame that was used last; nil if there is none.
func (p *framePool) get() *Frame {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.unused) > 0 {
		last := len(p.unused) - 1
		f := p.unused[last].Value()
		p.unused = p.unused[:last]
		if f != nil {
			return f
		}
	}
	return nil
}

func (p *framePool) put(f *Frame) {
	p.recent.Put(f)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unused = append(p.unused, weak.Make(f))
}
