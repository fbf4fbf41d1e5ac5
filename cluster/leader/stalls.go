package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// stallAfter is how long a copy may stand still before that is a problem.
	stallAfter = 2 * time.Minute
	// dropStallAfter is the same for deleting an old copy, which is first read and compared.
	dropStallAfter = 10 * time.Minute
)

// stalls notices repairs and drains that make no progress. It is not safe for concurrent use.
type stalls struct {
	chores   []watched // in the order of the volumes
	failed   map[volume.ID]failure
	dropping map[catalog.Drain]reading
}

// reading is a measure of progress, and since when it has had its value.
type reading struct {
	value int64
	since time.Time
}

func (r reading) next(value int64, now time.Time) reading {
	if r.since.IsZero() || value != r.value {
		return reading{value, now}
	}
	return r
}

// watched is a chore with its history.
type watched struct {
	placement.CopyTask
	done reading
}

// failure is the last new copy of a volume that has failed, and how many have.
type failure struct {
	copies []volume.CopyID // that have failed and were still in the entry then
	why    string
	count  int
}

// noteFailed records new copies that have failed. It must see every round, because the round
// removes them.
func (s *stalls) noteFailed(view placement.View) {
	for i := range view.Volumes {
		vol := &view.Volumes[i]
		was := s.failed[vol.Entry.Volume]
		now := failure{count: was.count + 1} // copies that fail together count once
		for _, h := range vol.Entry.Joining {
			if bad := vol.WhyBad(h); bad != "" {
				if now.copies = append(now.copies, h.Copy); !slices.Contains(was.copies, h.Copy) {
					now.why = fmt.Sprintf("the last, on node %s, is %s", h.Node, bad)
				}
			}
		}
		if now.why != "" {
			if s.failed == nil {
				s.failed = map[volume.ID]failure{}
			}
			s.failed[vol.Entry.Volume] = now
		}
	}
}

func (s *stalls) look(chores []placement.CopyTask, drains []cluster.ViewDrain, now time.Time) {
	was := map[volume.ID]watched{}
	for _, w := range s.chores {
		was[w.Volume] = w
	}
	failed := map[volume.ID]failure{}
	s.chores = nil
	for _, c := range chores {
		w := was[c.Volume]
		if w.CopyTask, w.done = c, w.done.next(c.Progress, now); c.MayStall || c.Blocked != "" {
			w.done.since = now
		}
		if f, ok := s.failed[c.Volume]; ok {
			failed[c.Volume] = f
		}
		s.chores = append(s.chores, w)
	}
	dropping := map[catalog.Drain]reading{}
	for _, d := range drains {
		if key := (catalog.Drain{Node: d.Node, Dir: d.Dir}); d.Work.Copies == 0 && d.Dropping > 0 {
			dropping[key] = s.dropping[key].next(int64(d.Dropping), now)
		}
	}
	s.failed, s.dropping = failed, dropping
}

// stalled says why the chore makes no progress; "" if it does. A failed copy is replaced
// without a word, and so is the next.
func (s *stalls) stalled(w watched, now time.Time) string {
	switch f := s.failed[w.Volume]; {
	case w.Blocked != "":
		return ""
	case f.count > 2:
		return fmt.Sprintf("%d new copies have failed; %s", f.count, f.why)
	case now.Sub(w.done.since) >= stallAfter:
		return w.Why
	}
	return ""
}

// problems reports what was seen last. settled is false while a volume server is starting or
// stopping: it may be the destination that is missing.
func (s *stalls) problems(drains []cluster.ViewDrain, names cluster.Names, settled bool, now time.Time) (out []cluster.ViewProblem) {
	stuck := fail
	if !settled {
		stuck = warn
	}
	if n, why := s.count(func(w watched) string {
		if w.Drained != "" {
			return ""
		}
		return w.Blocked
	}); n > 0 {
		out = append(out, first(stuck(repairStuck, "repair: %s cannot get the copies %s; %s", volume.Count(n, "volume"), volume.Agree(n, "it lacks", "they lack"), why), addRoom))
	}
	if n, why := s.count(func(w watched) string { return s.stalled(w, now) }); n > 0 {
		out = append(out, first(fail(copyingStalled, "repairs and drains make no progress with %s; %s", volume.Count(n, "volume"), why),
			"remove the cause, which the logs of that server and of the volume's primary show"))
	}
	for _, d := range drains {
		key, place := catalog.Drain{Node: d.Node, Dir: d.Dir}, shellWord(string(d.Node))
		if d.Dir != "" {
			place += " " + shellWord(d.Dir)
		}
		if d.Stuck > 0 {
			out = append(out, first(stuck(drainStuck, "drain of %s: %s cannot be moved; %s", key, volume.Count(d.Stuck, "volume"), d.Why),
				"%s; or give up the drain with weedd drain --undo %s", addRoom, place))
		}
		if r, ok := s.dropping[key]; ok && now.Sub(r.since) >= dropStallAfter {
			out = append(out, first(fail(dropsStalled, "drain of %s: all copies have moved, but %s %s not deleted", key, volume.Count(d.Dropping, "old one"), volume.Agree(d.Dropping, "is", "are")),
				"remove the cause, which the log of %s shows (cannot drop a copy yet); if its disk is broken, take it out", names.Of(d.Node)))
		}
	}
	return out
}

// addRoom is what a person can do when no node can take a copy.
const addRoom = "add a volume server, or bring back or make room on one that is named here"

// count returns for how many chores why has a reason, and the first reason with its volume.
func (s *stalls) count(why func(watched) string) (n int, reason string) {
	for _, w := range s.chores {
		if text := why(w); text != "" {
			n, reason = n+1, cmp.Or(reason, fmt.Sprintf("volume %d: %s", w.Volume, text))
		}
	}
	return n, reason
}
