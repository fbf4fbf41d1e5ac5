package cluster

// AlertTests is the answer to `weedd alerts test`.
type AlertTests struct {
	Tests []AlertTest `json:"tests,omitempty"`
}

// AlertTest is the result of one test message.
type AlertTest struct {
	Host    string `json:"host"`              // from which it was sent
	Channel string `json:"channel,omitempty"` // "" if that host could test none
	Error   string `json:"error,omitempty"`   // "" if the channel has taken the message
}
