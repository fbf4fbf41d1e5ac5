package cluster

// MemoryRequest is a request about state that the leader keeps only in memory. The state is lost
// when the leader changes. Exactly one member is set.
type MemoryRequest struct {
	Lease   *Lease  `json:"lease,omitempty"`
	Release *Lease  `json:"release,omitempty"`
	Lock    *string `json:"lock,omitempty"` // the name of a lock: who holds it?
	Vacuum  *Vacuum `json:"vacuum,omitempty"`
}

// Lease asks for a lock that SeaweedFS's clients use to exclude one another. It expires
// unless it is renewed within 10 s.
type Lease struct {
	Lock   string     `json:"lock"`
	Had    LockProof  `json:"had,omitzero"` // proof of the last lease, to renew or release it
	Wanted LockHolder `json:"wanted,omitzero"`
}

// LockProof is known only to the holder of a lock.
type LockProof struct {
	Token int64 `json:"token"` // random
	Since int64 `json:"since"` // when it was leased, in unix ns by the clock of the leader
}

// LockHolder describes the holder of a lock. Client and Message are the client's own words.
type LockHolder struct {
	LockProof
	Client  string `json:"client,omitempty"`
	Message string `json:"message,omitempty"`
}

// Vacuum switches automatic compaction on or off. It is on by default.
type Vacuum struct {
	Off      bool `json:"off"`
	ByPlugin bool `json:"by_plugin,omitempty"` // asked by weed admin for its workers, which cannot compact; older masters forward that, and it is ignored
}

// MemoryResponse is the response to a MemoryRequest.
type MemoryResponse struct {
	Holder *LockHolder `json:"holder,omitempty"` // holder of the requested lock; nil if nobody holds it
}
