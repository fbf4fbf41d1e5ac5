package cluster

import (
	"maps"
	"slices"
	"strings"
)

// ViewFloating is a floating address, and who says that it holds it.
type ViewFloating struct {
	Address string   `json:"address"`
	Holders []string `json:"holders,omitempty"` // the own addresses of those masters' hosts, sorted; one if all is well
}

// FloatingAddresses returns the floating addresses that living nodes announce, sorted. A node that is down
// does not count as a holder, whatever it last announced.
func FloatingAddresses(nodes []Node) (out []ViewFloating) {
	holders := map[string][]string{}
	for _, n := range nodes {
		if !n.Alive || n.Floating == "" {
			continue
		}
		hosts := holders[n.Floating]
		host := strings.Trim(n.Internal[:max(0, strings.LastIndexByte(n.Internal, ':'))], "[]")
		if n.Holding && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
		holders[n.Floating] = hosts
	}
	for _, address := range slices.Sorted(maps.Keys(holders)) {
		slices.Sort(holders[address])
		out = append(out, ViewFloating{address, holders[address]})
	}
	return out
}

func (f ViewFloating) String() string {
	if len(f.Holders) == 0 {
		return f.Address + " is not known to be held by any master"
	}
	return f.Address + " is held by " + strings.Join(f.Holders, " and ")
}
