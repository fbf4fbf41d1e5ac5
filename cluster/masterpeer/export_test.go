package masterpeer

import (
	"time"

	"weedd/volume/peercall"
)

// OverTheWire returns err as the other side of a call gets it.
func OverTheWire(err error) error { return unwire(peercall.Error(peercall.Status(wire(err)))) }

// SetTurn changes turnTime.
func (c *Client) SetTurn(d time.Duration) { c.turn = d }
