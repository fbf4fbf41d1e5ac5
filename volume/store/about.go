package store

import (
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

// About returns the collection of a file that was read from volume id, and the time from which
// Volume.Expired holds for it; zero for never. ok is false if the volume is no longer here.
func (s *Store) About(id volume.ID, n *needle.Needle) (collection string, expires time.Time, ok bool) {
	v, err := s.Volume(id)
	if err != nil {
		return "", time.Time{}, false
	}
	if ttl := v.TimeToLive(n); ttl > 0 {
		expires = time.Unix(0, int64(n.AppendedAt)).Add(ttl)
	}
	if all := time.Unix(v.alien.expires+1, 0); v.alien.expires != 0 && (expires.IsZero() || all.Before(expires)) {
		expires = all
	}
	return v.Spec().Collection, expires, true
}
