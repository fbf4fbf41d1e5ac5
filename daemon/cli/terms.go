package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// terms has the words of weedd that somebody who knows S3 and Linux cannot guess.
var terms = []struct{ word, meaning string }{
	{"master", "a node that coordinates the cluster, and serves S3"},
	{"leader", "the master that the masters have elected to make decisions"},
	{"volume server", "a node that stores volumes on its disks"},
	{"volume", "a large file on disk that holds many stored files or objects"},
	{"collection", "a named group of volumes; all buckets of S3 share one"},
	{"file id", "the address of a file that is stored without S3, such as 3,01637037d6"},
	{"blob", "one piece of an object's data"},
	{"in sync", "said of a copy of a volume that has every acknowledged write"},
	{"primary", "the copy of a volume that accepts writes, and passes them to the others"},
	{"shard", "one part of an erasure-coded volume"},
	{"compaction", "rewriting a volume to free the space of deleted data"},
	{"backlog", "the changes that a webhook, mirror or replica has not received yet"},
}

// explainTerms ends the description of cmd with the terms that it uses, so that each help can be read alone.
func explainTerms(cmd *cobra.Command) {
	text := " " + strings.Join(strings.Fields(strings.ToLower(cmd.Long)), " ")
	var lines string
	for _, t := range terms {
		if strings.Contains(text, " "+t.word) {
			lines += fmt.Sprintf("\n    %-15s%s", t.word, t.meaning)
		}
	}
	if lines != "" && cmd.HasParent() { // the root's description explains its terms itself
		cmd.Long += "\n\nTerms:\n" + lines
	}
}
