package masterrole

import (
	"sync/atomic"

	"weedd/cluster/placement"
	"weedd/daemon/config"
)

// codeSettings says which volumes are erasure coded automatically. It can change while
// running.
type codeSettings struct {
	current atomic.Pointer[placement.CodeSettings]
}

func (c *codeSettings) get() placement.CodeSettings { return *c.current.Load() }

func (c *codeSettings) set(cfg config.Master) {
	s := placement.CodeSettings{IdleAfter: cfg.CodeAfter, Data: cfg.CodeShards.Data, Parity: cfg.CodeShards.Parity}
	for _, name := range cfg.CodeCollections {
		if name == config.DefaultCollection {
			name = ""
		}
		s.Collections = append(s.Collections, name)
	}
	c.current.Store(&s)
}
