package masterrole

import (
	"sync/atomic"

	"weedd/cluster/placement"
	"weedd/daemon/config"
)

// coding says which volumes are erasure coded automatically. It can change while
// running.
type coding struct {
	now atomic.Pointer[placement.CodeSettings]
}

func (c *coding) get() placement.CodeSettings { return *c.now.Load() }

func (c *coding) set(cfg config.Master) {
	s := placement.CodeSettings{After: cfg.CodeAfter, Data: cfg.CodeShards.Data, Parity: cfg.CodeShards.Parity}
	for _, name := range cfg.CodeCollections {
		if name == config.DefaultCollection {
			name = ""
		}
		s.Collections = append(s.Collections, name)
	}
	c.now.Store(&s)
}
