package s3cmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/config"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/metadata"
)

const expectHelp = `

With --expect-every, weedd status warns once the bucket has got no upload for a quarter
more than that time. With --expect-prefix, only objects whose keys begin so count. restic
needs snapshots/ there, because it writes locks even when its backup fails.`

// parseExpectEvery returns the seconds of the flag --expect-every.
func parseExpectEvery(text string) (int64, error) {
	every, err := config.ParseDuration(text)
	if err != nil {
		return 0, command.UsageError("--expect-every: %q %w", text, err)
	}
	e := metadata.Expectation{Every: every}
	if err := e.Check(); err != nil {
		return 0, command.UsageError("--expect-every: %w", err)
	}
	return e.Seconds(), nil
}

// describeExpected tells what a bucket expects after a change.
func describeExpected(e cluster.S3Expected) string {
	expects := metadata.Expectation{Every: time.Duration(e.EverySeconds) * time.Second, Prefix: e.Prefix}
	switch {
	case e.Due.IsZero():
		return fmt.Sprintf("it expects %v\n", expects)
	case e.Overdue:
		return fmt.Sprintf("it expects %v, and is overdue since %s\n", expects, minuteOf(e.Due))
	}
	return fmt.Sprintf("it expects %v; weedd status warns if none has come by %s\n", expects, minuteOf(e.Due))
}

func minuteOf(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// writeExpected writes a table of the buckets that expect uploads, if there are any.
func writeExpected(w *strings.Builder, buckets []s3admin.Bucket) {
	if !slices.ContainsFunc(buckets, func(b s3admin.Bucket) bool { return b.Expected.EverySeconds != 0 }) {
		return
	}
	fmt.Fprintln(w)
	table := command.NewTable(w)
	fmt.Fprintln(table, "BUCKET\tEXPECTS EVERY\tPREFIX\tLAST UPLOAD\tBY KEY\tSTATE")
	for _, b := range buckets {
		e := b.Expected
		if e.EverySeconds == 0 {
			continue
		}
		prefix, last := "-", "none yet"
		if e.Prefix != "" {
			prefix = strconv.Quote(e.Prefix)
		}
		if !e.LastUpload.IsZero() {
			last = minuteOf(e.LastUpload)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n",
			b.Name, cluster.Period(e.EverySeconds), prefix, last, command.OrDash(e.LastKey), stateOfExpected(e))
	}
	table.Flush()
}

func stateOfExpected(e cluster.S3Expected) string {
	switch {
	case e.Due.IsZero():
		return "waits for its import"
	case e.Overdue:
		return "OVERDUE"
	}
	return "due by " + minuteOf(e.Due)
}
