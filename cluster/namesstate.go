package cluster

import "slices"

// NamesPhase is where the names of S3 are in their life.
type NamesPhase string

// The phases.
const (
	NamesOff        NamesPhase = "off"        // no master has the section [s3], and there is no store
	NamesUnknown    NamesPhase = "unknown"    // this master's catalog may be out of date
	NamesWaiting    NamesPhase = "waiting"    // something keeps the store from being founded
	NamesFounding   NamesPhase = "founding"   // the founder admits the other masters
	NamesRecovering NamesPhase = "recovering" // the store is about to open after weedd recover
	NamesOpen       NamesPhase = "open"       // it is served while it has a leader
	NamesLost       NamesPhase = "lost"       // it was open, and no master has its names any more
)

// NamesState is the state of the names of S3, as one master finds it by asking the others.
type NamesState struct {
	Phase    NamesPhase `json:"phase"`
	Store    string     `json:"store,omitempty"`
	Founding uint64     `json:"founding,omitempty"`
	// WaitsFor says why the names are not served, and what helps; "" if they are.
	WaitsFor string        `json:"waits_for,omitempty"`
	Leader   NodeID        `json:"leader,omitempty"`
	Members  []NamesMember `json:"members,omitempty"` // the masters, and voters that are none any more; by address
	// Leftovers are the collections of earlier stores. Nothing sweeps them; an operator may delete them.
	Leftovers []string `json:"leftovers,omitempty"`
	// Contents is nil while the names have no leader.
	Contents *S3Contents `json:"contents,omitempty"`
}

// NamesMember is one master's part in the names.
type NamesMember struct {
	ID      NodeID `json:"id,omitempty"`
	Address string `json:"address"`      // of the master
	S3      string `json:"s3,omitempty"` // where it serves S3; "" without the section
	Alive   bool   `json:"alive"`        // it has answered
	Voter   bool   `json:"voter"`
	// HasNames says that it has intact names, which weedd recover could continue with.
	HasNames bool   `json:"has_names"`
	Applied  uint64 `json:"applied"` // the index of the last log entry in its rows
	Lag      uint64 `json:"lag"`     // log entries that it is behind the most advanced member
	// Current says that it follows the leader, and has nearly all of its entries.
	Current bool   `json:"current"`
	Size    int64  `json:"size"`           // bytes on its disk
	Full    bool   `json:"full,omitempty"` // its disk is too full for more names
	Error   string `json:"error,omitempty"`
	// Damage is what the scrub has found in its rows. It goes on with them while the others need it.
	Damage string `json:"damage,omitempty"`
	// AuditTrouble says why its master's audit log drops lines, or has lately.
	AuditTrouble string `json:"audit_trouble,omitempty"`
}

// CanDoWithout reports whether the other members have a majority that is current, and not damaged.
func (s NamesState) CanDoWithout(id NodeID) bool {
	voters, others := 0, 0
	for _, m := range s.Members {
		if !m.Voter {
			continue
		}
		voters++
		if m.ID != id && m.Current && m.Damage == "" {
			others++
		}
	}
	return others > voters/2
}

// IsWhole reports whether the names are as safe as they can be, so that a master may be stopped:
// they are not in use, or all masters vote and are current.
func (s NamesState) IsWhole() bool {
	if s.Phase == NamesOff || s.Phase == NamesWaiting {
		return true
	}
	return s.Phase == NamesOpen && s.Leader != "" && !slices.ContainsFunc(s.Members, func(m NamesMember) bool { return !m.Voter || !m.Current })
}
