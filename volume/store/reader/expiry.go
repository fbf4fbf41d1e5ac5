package reader

import (
	"time"

	"weedd/volume/needle"
)

// TimeToLive returns n's time to live; 0 is forever.
func (rd *Reader) TimeToLive(n *needle.Needle) time.Duration { return n.Lifetime(rd.opts.TTL) }

// Expired reports whether the time to live of n has passed, counted from when n was appended, or
// whether the whole volume has expired.
func (rd *Reader) Expired(n *needle.Needle, now time.Time) bool {
	expires := rd.ExpiresAt(n)
	return !expires.IsZero() && !now.Before(expires)
}

// ExpiresAt returns the time from which Expired holds for n; zero for never. That is the end of its own
// time to live, or the expiry of the whole volume if that comes first.
func (rd *Reader) ExpiresAt(n *needle.Needle) (expires time.Time) {
	if ttl := rd.TimeToLive(n); ttl > 0 {
		expires = time.Unix(0, int64(n.AppendedAt)).Add(ttl)
	}
	if rd.opts.ExpiresAt == 0 {
		return expires
	}
	// The volume lives through the second that it names.
	if ofVolume := time.Unix(rd.opts.ExpiresAt+1, 0); expires.IsZero() || ofVolume.Before(expires) {
		return ofVolume
	}
	return expires
}
