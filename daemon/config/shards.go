package config

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// DefaultCollection stands for the collection without a name in lists of collections.
const DefaultCollection = "(default)"

// Shards says how many shards a volume is split into. Any Data of them are enough to
// restore it. The zero value lets the masters choose. As text it is "auto", or "10+4".
type Shards struct {
	Data, Parity int
	Narrows      bool // there are fewer data shards while disks lack; no text sets it
}

func (s Shards) String() string {
	if s == (Shards{}) {
		return "auto"
	}
	return fmt.Sprintf("%d+%d", s.Data, s.Parity)
}

var shards = regexp.MustCompile(`^(\d{1,2})\s*\+\s*(\d{1,2})$`)

// maxShards is the highest number of shards in one volume, the same as in SeaweedFS.
const maxShards = 32

func parseShards(s string) (Shards, error) {
	if strings.EqualFold(s, "auto") {
		return Shards{}, nil
	}
	m := shards.FindStringSubmatch(s)
	if m == nil {
		return Shards{}, errors.New(`is neither "auto" nor two numbers, as in "10+4"`)
	}
	data, _ := strconv.Atoi(m[1])
	parity, _ := strconv.Atoi(m[2])
	if data == 0 || parity == 0 || data+parity > maxShards {
		return Shards{}, fmt.Errorf("is out of range; both numbers must be at least 1, and their sum at most %d", maxShards)
	}
	return Shards{Data: data, Parity: parity}, nil
}
