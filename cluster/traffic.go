package cluster

// Traffic is the recent client load on all nodes, in steps of equal length, the oldest
// first. The current step is left out.
type Traffic struct {
	Step   int            `json:"step_seconds"`
	Points []TrafficPoint `json:"points"`
	Nodes  []TrafficNode  `json:"nodes"`            // those that answered, sorted by id
	Silent []string       `json:"silent,omitempty"` // nodes that did not answer in time, host:port
}

// TrafficPoint is one step. A request counts in the step in which its response ended.
type TrafficPoint struct {
	At       int64   `json:"at"` // seconds since 1970, the start of the step
	Reads    int64   `json:"reads"`
	Writes   int64   `json:"writes"`
	Deletes  int64   `json:"deletes"`
	Errors   int64   `json:"errors"`    // of these, those answered with 5xx
	In       int64   `json:"bytes_in"`  // request bodies
	Out      int64   `json:"bytes_out"` // response bodies
	ReadP50  float64 `json:"read_p50_ms"`
	ReadP99  float64 `json:"read_p99_ms"`
	WriteP50 float64 `json:"write_p50_ms"`
	WriteP99 float64 `json:"write_p99_ms"` // like the other latencies, 0 without requests
}

// TrafficNode is the client load on one node in the last minute.
type TrafficNode struct {
	Node     NodeID  `json:"node"`
	Requests float64 `json:"requests"` // per second
	Errors   float64 `json:"errors"`   // of these, those answered with 5xx
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
}
