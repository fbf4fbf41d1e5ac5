package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// repeatAfter is how long the same message is not logged again.
const repeatAfter = 30 * time.Second

// maxStaleConns is at least the number of connections that a member's restart leaves closed: those in
// the transport's pool, and those in use.
const maxStaleConns = 6

// perCall are raft's messages about single failed calls to a member, several a second while it is
// down. The transport reports such a member once (logSink.noteCall).
var perCall = map[string]bool{
	"failed to heartbeat to":                  true,
	"failed to appendEntries to":              true,
	"failed to contact":                       true,
	"failed to make requestVote RPC":          true,
	"failed to send snapshot to":              true,
	"failed to install snapshot":              true,
	"failed to pipeline appendEntries":        true,
	"failed to start pipeline replication to": true,
}

// routine are raft's warnings about steps of its protocol: at every start, and whenever the leader
// changes. The daemon itself reports that nobody leads.
var routine = map[string]bool{
	"heartbeat timeout reached, starting election":  true,
	"Election timeout reached, restarting election": true,
	"new leader elected, stepping down":             true,
	"peer has newer term, stopping replication":     true,
	"duplicate requestVote from":                    true,

	// A new member waits for the membership, and then for its vote.
	"no known peers, aborting election":                   true,
	"not part of stable configuration, aborting election": true,
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election": true,

	// A new leader finds out where the log of a follower ends or differs.
	"appendEntries rejected, sending older logs": true,
	"previous log term mis-match":                true,
	"clearing log suffix":                        true,
}

func isRoutine(msg string, args []any) bool {
	// A follower is behind, or needs a snapshot. Any other error is one of the store.
	if msg == "failed to get previous log" || msg == "failed to get log" {
		return slices.Contains(args, any(raft.ErrLogNotFound))
	}
	// A caller that stops or gives up closes its connection with a response unread, which resets it.
	if msg == "failed to decode incoming command" || msg == "failed to flush response" {
		return slices.ContainsFunc(args, func(arg any) bool {
			err, _ := arg.(error)
			return isHangUp(err)
		})
	}
	return routine[msg] || strings.HasPrefix(msg, "rejecting vote request") || strings.HasPrefix(msg, "rejecting pre-vote request")
}

// logSink forwards raft's log to slog, at lower levels. Raft logs errors that it retries a moment
// later, and none of them needs an operator, so they become warnings at most. Raft's information
// becomes debug output: the Group itself logs who leads.
type logSink struct {
	log     *slog.Logger
	stopped func(raftID, addr string) bool // Options.Stopped

	mu       sync.Mutex
	loggedAt map[string]time.Time
	away     map[string]bool // members, by raft id, that did not answer the last call
	hungUp   map[string]int  // calls in a row, by raft id, that found their connection closed
	closed   bool
}

func (s *logSink) logger() hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(s)
	return l
}

// silence turns all later messages into debug output: when we close, connections break.
func (s *logSink) silence() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// Accept implements hclog.SinkAdapter. It passes raft's messages on at a lower level, and drops its debug output.
// Only warnings and errors that are not routine stay visible as warnings.
func (s *logSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	if level < hclog.Info {
		return
	}
	to := slog.LevelDebug
	switch {
	case level < hclog.Warn || perCall[msg]: // noteCall sums up the failures of single calls
	case isRoutine(msg, args):
		to = slog.LevelInfo
	default:
		to = slog.LevelWarn
	}
	s.write(to, msg, args...)
}

// write logs a message of raft. A repeat within repeatAfter becomes debug output.
func (s *logSink) write(level slog.Level, msg string, args ...any) {
	if level > slog.LevelDebug && s.isRepeat(msg, args) {
		level = slog.LevelDebug
	}
	if !s.log.Enabled(context.Background(), level) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.log.Log(context.Background(), level, "raft: "+msg, args...)
}

// isRepeat reports whether the same message about the same peer was logged within repeatAfter,
// or the Group is closing. If not, it notes the message as logged.
func (s *logSink) isRepeat(msg string, args []any) bool {
	key := msg
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == "peer" || args[i] == "from" {
			key += fmt.Sprint("|", args[i+1])
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.closed || now.Sub(s.loggedAt[key]) < repeatAfter {
		return true
	}
	if s.loggedAt == nil || len(s.loggedAt) > 1000 { // starting over bounds the memory
		s.loggedAt = make(map[string]time.Time)
	}
	s.loggedAt[key] = now
	return false
}

// noteCall notes whether a call to a member succeeded. It logs only changes: once when the member is
// away, once when it is back. The first few calls that find their connection closed do not count, because
// pooled connections may date from before the member's restart.
func (s *logSink) noteCall(raftID, addr string, err error) {
	s.mu.Lock()
	wasAway, closed := s.away[raftID], s.closed
	if s.away == nil {
		s.away, s.hungUp = map[string]bool{}, map[string]int{}
	}
	switch {
	case err == nil:
		delete(s.away, raftID)
		delete(s.hungUp, raftID)
	case isHangUp(err) && s.hungUp[raftID] < maxStaleConns:
		s.hungUp[raftID]++
		s.mu.Unlock()
		return
	default:
		s.away[raftID] = true
	}
	s.mu.Unlock()
	switch {
	case closed: // the Group is closing
	case wasAway == (err != nil): // nothing has changed
	case err != nil && s.stopped(raftID, addr):
		s.log.Info("a master was stopped as planned", "raft", raftID, "peer", addr)
	case err != nil:
		s.log.Warn("a master does not answer", "raft", raftID, "peer", addr, "err", err)
	default:
		s.log.Info("a master answers again", "raft", raftID, "peer", addr)
	}
}

func isHangUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}
