package operator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
)

// ObjectCost counts the objects of S3 that have bytes in some volumes. Old versions and open uploads count.
type ObjectCost struct {
	Objects int            `json:"objects"`
	Buckets map[string]int `json:"buckets"`
	// Incomplete says why there may be more.
	Incomplete string `json:"incomplete,omitempty"`

	seen map[collector.Missing]bool
}

// mayLoseBytes is the fate of the objects in a volume that goes on with one of its copies.
const mayLoseBytes = "may lose data; which of them do is known only afterwards"

// maxBucketsShown bounds the text. --json has all buckets.
const maxBucketsShown = 8

// touchesS3 reports whether an outcome may be about a volume of S3.
func touchesS3(out cluster.Outcome) bool {
	return out.More > 0 || slices.ContainsFunc(out.Volumes, func(x cluster.Explanation) bool { return volume.IsReserved(x.Entry.Spec.Collection) })
}

// findObjectCost counts the objects of S3 that have bytes in the volumes. If the metadata does not
// answer within the command's timeout, the result says that it is incomplete.
func (o *requester) findObjectCost(cmd *cobra.Command, ids []volume.ID) *ObjectCost {
	ctx, cancel := context.WithTimeout(cmd.Context(), o.timeout)
	defer cancel()
	cost := CountObjects(ctx, o.masters, ids)
	if ctx.Err() != nil {
		cost.Incomplete = fmt.Sprintf("the metadata was not read within %v; try a longer --timeout", o.timeout)
	}
	return cost
}

// CountObjects counts the objects of S3 that have bytes in the volumes, as far as it gets.
func CountObjects(ctx context.Context, masters []string, ids []volume.ID) *ObjectCost {
	cost := &ObjectCost{Buckets: map[string]int{}}
	if err := cost.count(ctx, masters, ids); err != nil {
		cost.Incomplete = err.Error()
	}
	return cost
}

// count asks the masters, step by step, which objects would lack a blob without the volumes, and
// counts each object once.
func (c *ObjectCost) count(ctx context.Context, masters []string, ids []volume.ID) error {
	flags := command.AdminFlags{Masters: masters}
	admin, err := flags.Connect(ctx, command.EnvOf(ctx).Stderr)
	if err != nil {
		return err
	}
	defer admin.Close()
	for _, id := range ids {
		for at := (&collector.Cursor{Phase: collector.Foreseeing, Volume: id}); at != nil; {
			var step collector.Step
			if err := admin.Post(ctx, s3admin.CheckPath, at, &step); err != nil {
				return err
			}
			c.Add(step.Missing)
			at = step.Next
		}
	}
	return nil
}

// Add counts the objects of the blobs, unless they are counted already.
func (c *ObjectCost) Add(blobs []collector.Missing) {
	if c.seen == nil {
		c.seen, c.Buckets = map[collector.Missing]bool{}, map[string]int{}
	}
	for _, m := range blobs {
		if object := (collector.Missing{Bucket: m.Bucket, Key: m.Key, Version: m.Version}); !c.seen[object] {
			c.seen[object] = true
			c.Objects++
			c.Buckets[m.Bucket]++
		}
	}
}

// ByBucket lists the numbers of the objects, as in "3 in docs, 8 in photos".
func (c ObjectCost) ByBucket() string {
	var buckets []string
	for _, name := range slices.Sorted(maps.Keys(c.Buckets)) {
		buckets = append(buckets, fmt.Sprintf("%d in %s", c.Buckets[name], name))
	}
	if more := len(buckets) - maxBucketsShown; more > 0 {
		buckets = append(buckets[:maxBucketsShown], "others in "+volume.Count(more, "more bucket"))
	}
	return strings.Join(buckets, ", ")
}

// text says what the objects lose. fate follows their number.
func (c *ObjectCost) text(fate string) string {
	switch {
	case c.Objects == 0 && c.Incomplete != "":
		return fmt.Sprintf("what this costs in objects of S3 cannot be known now: %s\n", command.EscapeLine(c.Incomplete))
	case c.Objects == 0:
		return "this costs no object of S3\n"
	}
	text := fmt.Sprintf("%s of S3 (%s) %s\n", volume.Count(c.Objects, "object"), c.ByBucket(), fate)
	if c.Incomplete != "" {
		text += fmt.Sprintf("there may be more: %s\n", command.EscapeLine(c.Incomplete))
	}
	return text
}
