//go:build e2e

package drill

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

// A story is a cluster and what happens to it. Its text has one line for the cluster and one
// for each step, so that people can read and edit it.
type story struct {
	shape shape
	steps []step
}

// usesS3 reports whether the masters have S3 from the start, or from a step on.
func (s story) usesS3() bool {
	return s.shape.s3 || slices.ContainsFunc(s.steps, func(s step) bool { return s.verb == "enable-s3" })
}

// shape is the cluster that a story starts with.
type shape struct {
	seed        uint64 // of the clients, the network and the disks
	hosts       string // the roles of each host, as in "mv,m,v"
	machine     bool   // the hosts are the disks of one computer with the setting disks
	disks       int    // of each volume server
	racks       int
	replication string
	guards      bool // tokens and lists of addresses
	volumeMiB   int
	slots       int // volumes on a disk
	writable    int
	shards      string
	codeAfter   time.Duration
	repairAfter time.Duration
	clients     string        // what the clients do besides uploads and reads, as in "delete,ttl"
	tight       bool          // all disks are nearly full when the files are deleted in the end
	s3          bool          // the masters have the section from the start
	openFiles   int           // that the volumes of a host keep open; 0 is no limit
	team        bool          // S3 is also used with versions, locks, lifecycle rules, quotas and policies
	small       bool          // the disks are small, and volumes and garbage have their default limits
	large       bool          // each fault meets uploads of long blobs; the clients must not have the habit "chunks"
	nightly     bool          // a backup and a prune come between a loss of S3 and the advice
	names       bool          // each host has the setting name
	tried       bool          // the cluster for the last backup is tried out before the restore
	sealed      bool          // encryption is on from the start
	secrets     bool          // some objects are encrypted with keys of their clients
	events      bool          // all buckets notify a webhook
	protocol    uint          // that the hosts speak until they are upgraded; 0 is this build's
	trash       time.Duration // s3.trash_for; 0 for none
	site        string        // the hosts of a second cluster, which has a replica and a mirror; "" for none
}

func (s *shape) flags() *flag.FlagSet {
	f := flag.NewFlagSet("cluster", flag.ContinueOnError)
	f.Uint64Var(&s.seed, "seed", 0, "")
	f.StringVar(&s.hosts, "hosts", "mv,mv,mv", "")
	f.BoolVar(&s.machine, "machine", false, "")
	f.IntVar(&s.disks, "disks", 1, "")
	f.IntVar(&s.racks, "racks", 1, "")
	f.StringVar(&s.replication, "replication", "001", "")
	f.BoolVar(&s.guards, "guards", false, "")
	f.IntVar(&s.volumeMiB, "volume-mib", 8, "")
	f.IntVar(&s.slots, "slots", 30, "")
	f.IntVar(&s.writable, "writable", 1, "")
	f.StringVar(&s.shards, "shards", "auto", "")
	f.DurationVar(&s.codeAfter, "code-after", 0, "")
	f.DurationVar(&s.repairAfter, "repair-after", 24*time.Hour, "")
	f.StringVar(&s.clients, "clients", "", "")
	f.BoolVar(&s.tight, "tight", false, "")
	f.BoolVar(&s.s3, "s3", false, "")
	f.IntVar(&s.openFiles, "open-files", 0, "")
	f.BoolVar(&s.team, "team", false, "")
	f.BoolVar(&s.small, "small", false, "")
	f.BoolVar(&s.large, "large", false, "")
	f.BoolVar(&s.nightly, "nightly", false, "")
	f.BoolVar(&s.names, "names", false, "")
	f.BoolVar(&s.tried, "tried", false, "")
	f.BoolVar(&s.sealed, "sealed", false, "")
	f.BoolVar(&s.secrets, "secrets", false, "")
	f.BoolVar(&s.events, "events", false, "")
	f.UintVar(&s.protocol, "protocol", 0, "")
	f.DurationVar(&s.trash, "trash", 0, "")
	f.StringVar(&s.site, "site", "", "")
	return f
}

// A step is one line of a story. Its numbers are taken modulo what there is when it runs, so
// that every step stays valid when others are removed.
type step struct {
	verb  string
	after time.Duration // the pause before it
	host  int           // from 1; 0 is the leader of the masters, and -1 that of the metadata
	pick  int           // chooses among disks, volumes, files and variants
	lasts time.Duration // until the fault ends, or its host starts again
}

func (s *step) flags() *flag.FlagSet {
	f := flag.NewFlagSet(s.verb, flag.ContinueOnError)
	f.DurationVar(&s.after, "after", 0, "")
	f.IntVar(&s.host, "host", 0, "")
	f.IntVar(&s.pick, "pick", 0, "")
	f.DurationVar(&s.lasts, "for", 0, "")
	return f
}

// line prints the flags that differ from their defaults.
func line(f *flag.FlagSet) string {
	text := f.Name()
	f.VisitAll(func(f *flag.Flag) {
		if value := f.Value.String(); value != f.DefValue {
			text += " -" + f.Name + "=" + value
		}
	})
	return text
}

func (s step) String() string {
	printed := step{verb: s.verb}
	f := printed.flags()
	printed = s
	return line(f)
}

func (s story) String() string {
	var printed shape
	f := printed.flags()
	printed = s.shape
	text := line(f) + "\n"
	for _, step := range s.steps {
		text += step.String() + "\n"
	}
	return text
}

// parseStory is the inverse of String. Lines that start with # are comments.
func parseStory(text string) (s story, err error) {
	cluster := s.shape.flags()
	for text := range strings.Lines(text) {
		words := strings.Fields(text)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		f := cluster
		if words[0] != "cluster" {
			if verbNamed(words[0]) == nil {
				return s, fmt.Errorf("%q: no such step", words[0])
			}
			s.steps = append(s.steps, step{verb: words[0]})
			f = s.steps[len(s.steps)-1].flags()
		}
		f.SetOutput(io.Discard)
		if err := f.Parse(words[1:]); err != nil {
			return s, fmt.Errorf("%s: %w", words[0], err)
		}
	}
	return s, nil
}

func TestAPrintedStoryIsTheSameStory(t *testing.T) {
	for seed := range uint64(200) {
		drawn := draw(seed + seed/190*firstMachineSeed)
		parsed, err := parseStory(drawn.String())
		if err != nil || parsed.shape != drawn.shape || fmt.Sprintf("%#v", parsed.steps) != fmt.Sprintf("%#v", drawn.steps) {
			t.Fatalf("seed %d: %v\n%s\nis read as\n%s", seed, err, drawn, parsed)
		}
	}
}
