package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"weedd/volume"
)

// Survival says which loss the store survives, or else what puts it at risk. It is zero if the leader does not tell.
func (v View) Survival() ViewFact {
	text := cmp.Or(v.Survives, v.HostsSurvive)
	verdict, reason, isDoubted := strings.Cut(text, ": ")
	loss := "a disk dies"
	if v.Survives == "" {
		loss = "a host is lost"
	}
	switch {
	case text == "":
		return ViewFact{}
	case !isDoubted || strings.HasPrefix(verdict, "any"):
		return ViewFact{"survives", text}
	case strings.HasPrefix(verdict, "perhaps") || strings.HasPrefix(verdict, NotKnownYet):
		return ViewFact{"perhaps at risk", "if " + loss + ": " + reason}
	}
	return ViewFact{"at risk", "if " + loss + ": " + reason}
}

// UsableNote says how the usable bytes of v.Space would be kept, and what shards and compactions add.
func (v View) UsableNote() string {
	s, coded := v.Space, v.Coding.Coded
	text := "in " + volume.Count(s.Copies, "copy")
	switch inShards := int64(float64(s.Even) * float64(coded.Bytes) / float64(max(coded.Disk, 1))); {
	case s.DataShards > 0:
		text = fmt.Sprintf("in %d+%d shards", s.DataShards, s.ParityShards)
	case inShards > s.Usable:
		text += ", or about " + Bytes(inShards) + " once it is in shards"
	}
	if s.Freeable > 0 {
		text += fmt.Sprintf("; %s of the disks available, of which %s are freed when needed", Bytes(s.Available), Bytes(s.Freeable))
	}
	return text
}
