package issuer

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Anybody can cause refusals, so they are limited. Each issuer has these limits of its own, and so have all the tokens
// that no known issuer has signed. A flood of one kind then cannot push out the refusals of another.
const (
	maxRefusals = 20
	logPause    = time.Minute
)

// failureMemory is how long a fetch that has failed is reported. Only a sign-in tries again.
const failureMemory = 10 * time.Minute

// AskAnAdmin ends a refusal whose reason would tell a stranger too much.
const AskAnAdmin = "An admin sees why with weedd s3 explain --sign-ins."

// Refusal is a sign-in that has failed. It has no token, but its reasons tell of trust rules, so it is only for admins.
type Refusal struct {
	Time    time.Time `json:"time"`
	Address string    `json:"address"` // of the client
	// These are empty unless the token was valid.
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
	Person  string `json:"person,omitempty"`

	Reasons []string `json:"reasons"` // at least one; the likeliest comes first
}

func (r Refusal) client() string { return cmp.Or(r.Subject, r.Address) }

// refusals has the latest refusal of each client, for one issuer.
type refusals struct {
	mu     sync.Mutex
	latest []Refusal // the oldest comes first
	logged time.Time
}

// add keeps r in place of its client's earlier refusal. It reports whether logPause has passed since the last line in the log.
func (rs *refusals) add(r Refusal) (isDue bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.latest = slices.DeleteFunc(rs.latest, func(old Refusal) bool { return old.client() == r.client() })
	if len(rs.latest) == maxRefusals {
		rs.latest = slices.Delete(rs.latest, 0, 1)
	}
	rs.latest = append(rs.latest, r)
	if time.Since(rs.logged) < logPause {
		return false
	}
	rs.logged = time.Now()
	return true
}

func (rs *refusals) list() []Refusal {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Clone(rs.latest)
}

// NoteRefusal keeps r for Refusals, and logs it unless another was logged a moment ago. It sets the time.
func (s *Set) NoteRefusal(r Refusal) {
	if s.opts.Log == nil { // the zero Set has no issuers, and keeps nothing
		return
	}
	r.Time = s.opts.Now().UTC()
	kept := &s.unproven
	if i := s.find(r.Issuer); i != nil {
		kept = &i.refused
	}
	if kept.add(r) {
		s.opts.Log.Info("a sign-in was refused; weedd s3 explain --sign-ins shows more",
			"address", r.Address, "issuer", r.Issuer, "subject", r.Subject, "reason", r.Reasons[0])
	}
}

// Refusals returns the latest refusals, in no order.
func (s *Set) Refusals() []Refusal {
	all := s.unproven.list()
	for _, i := range s.issuers {
		all = append(all, i.refused.list()...)
	}
	return all
}

// State is what a master knows of one of its issuers.
type State struct {
	URL     string `json:"url"`
	Failure string `json:"failure,omitempty"` // why its keys could not be fetched lately; only for admins
}

// States returns the state of each issuer. It fetches nothing.
func (s *Set) States() (states []State) {
	for _, i := range s.issuers {
		state := State{URL: i.URL}
		if known := i.known.Load(); known.failure != nil && time.Since(known.tried) < failureMemory {
			state.Failure = known.failure.Error()
		}
		states = append(states, state)
	}
	return states
}
