package collector

import "time"

// LookForRoomEvery sets how often c looks whether uploads wait for room.
func (c *Collector) LookForRoomEvery(d time.Duration) { c.roomEvery = d }
