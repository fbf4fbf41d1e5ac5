package leader

import (
	"net"
	"strings"

	"weedd/cluster"
)

const (
	startDaemon = "systemctl start weedd"
	lookInto    = "weedd doctor"
)

// remedy adds to a problem the command that fixes or diagnoses it. address is an address of
// the host to run it on; "" for any host with a master. The arguments may be any text.
func remedy(p cluster.ViewProblem, address, command string, arguments ...string) cluster.ViewProblem {
	p.On = address
	if host, _, err := net.SplitHostPort(address); err == nil {
		p.On = host
	}
	for _, a := range arguments {
		command += " " + shellWord(a)
	}
	p.Command = command
	return p
}

// shellWord quotes s so that a shell reads it as one word.
func shellWord(s string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-/:,@+=", r)
	}
	if s != "" && strings.TrimLeftFunc(s, plain) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
