// Package md5lanes computes the MD5 of several uploads at once, in the lanes of vector registers.
//
// One MD5 cannot use them, since each step needs the one before. But a pass over eight inputs takes little longer than
// one input alone. So the long writes of fast uploads wait for one another, in groups of half as many as there are
// such uploads. The other half keeps the network and the disks busy. A write takes a lane only for bytes that have
// arrived, so a slow upload holds up no other.
package md5lanes

import (
	"crypto/md5"
	"slices"
	"sync"
	"time"
)

const (
	laneCount = 8
	// patience is how long a group waits for its last writes.
	patience = 80 * time.Millisecond
	// Uploads that count as fast may have stalled. So when maxLonelyGroups in a row have had only one write, the
	// lanes rest for restTime, and no write waits.
	maxLonelyGroups = 3
	restTime        = 2 * time.Second
	// passLength is the most bytes of each lane in one pass. Go cannot interrupt assembly.
	passLength = 64 << 10
)

// states has the four words of MD5's state for each lane.
type states [4][laneCount]uint32

// A pass adds length bytes of each input to the state of its lane. length is a positive multiple of md5.BlockSize.
type pass func(s *states, inputs *[laneCount]*byte, length int)

// Lanes gathers the writes of a node's uploads into groups. Each group is hashed by one of its writers, so several
// groups use several cores. A nil Lanes gathers nothing. Safe for concurrent use.
type Lanes struct {
	pass pass

	mu           sync.Mutex
	fastUploads  int
	lonelyGroups int // how many groups in a row have waited in vain for a second write
	restUntil    time.Time
	open         *group // that is gathering; nil if none is
}

// New returns Lanes, or nil if this processor has none.
func New() *Lanes {
	if all := passes(); len(all) > 0 {
		return &Lanes{pass: all[0]}
	}
	return nil
}

// groupSizeLocked returns how many writes a group waits for.
func (l *Lanes) groupSizeLocked() int {
	if time.Now().Before(l.restUntil) {
		return 1
	}
	return min(l.fastUploads/2, laneCount)
}

func (l *Lanes) addFastUploads(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fastUploads += n
	l.closeIfFullLocked()
}

// job is a write that begins at the start of a block. Its writer hashes what the lane leaves in rest.
type job struct {
	state [4]uint32
	rest  []byte
	done  chan struct{} // closed when the job has left its lane
}

type group struct {
	jobs   []*job
	isFull chan struct{} // closed when the group has all the jobs that it waits for
}

// run adds j to a group, and returns when j has left its lane. The first writer of a group hashes it.
func (l *Lanes) run(j *job) {
	g, isFirst := l.join(j)
	if !isFirst {
		<-j.done
		return
	}
	select {
	case <-g.isFull:
	case <-time.After(patience):
		l.closeEarly(g)
	}
	l.hash(g.jobs)
}

// join adds j to the open group, or opens one.
func (l *Lanes) join(j *job) (g *group, isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = &group{isFull: make(chan struct{})}
	}
	g = l.open
	g.jobs = append(g.jobs, j)
	l.closeIfFullLocked()
	return g, len(g.jobs) == 1
}

func (l *Lanes) closeIfFullLocked() {
	if l.open != nil && len(l.open.jobs) >= l.groupSizeLocked() {
		if len(l.open.jobs) > 1 {
			l.lonelyGroups = 0
		}
		close(l.open.isFull)
		l.open = nil
	}
}

// closeEarly admits no more jobs to g, unless it has just become full.
func (l *Lanes) closeEarly(g *group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open != g {
		return
	}
	l.open = nil
	if len(g.jobs) == 1 {
		l.lonelyGroups++
	} else {
		l.lonelyGroups = 0
	}
	if l.lonelyGroups >= maxLonelyGroups {
		l.restUntil = time.Now().Add(restTime)
	}
}

// hash runs passes while at least two jobs have whole blocks left, and releases each job as early as it can.
func (l *Lanes) hash(jobs []*job) {
	for len(jobs) > 1 {
		l.advance(jobs)
		jobs = slices.DeleteFunc(jobs, func(j *job) bool {
			isDone := len(j.rest) < md5.BlockSize
			if isDone {
				close(j.done)
			}
			return isDone
		})
	}
	for _, j := range jobs {
		close(j.done)
	}
}

// advance runs one pass over jobs, each of which has a whole block left. Spare lanes repeat the last job.
func (l *Lanes) advance(jobs []*job) {
	var s states
	var inputs [laneCount]*byte
	length := passLength
	for lane := range inputs {
		j := jobs[min(lane, len(jobs)-1)]
		inputs[lane] = &j.rest[0]
		length = min(length, len(j.rest)-len(j.rest)%md5.BlockSize)
		for i, word := range j.state {
			s[i][lane] = word
		}
	}
	l.pass(&s, &inputs, length)
	for lane, j := range jobs {
		j.rest = j.rest[length:]
		for i := range j.state {
			j.state[i] = s[i][lane]
		}
	}
}
