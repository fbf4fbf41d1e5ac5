package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"weedd/daemon/client"
	"weedd/volume"
)

// exitCodeError is an error with its own exit code. All other errors exit with 1.
type exitCodeError struct {
	code int
	err  error
}

func (e *exitCodeError) Error() string { return e.err.Error() }
func (e *exitCodeError) Unwrap() error { return e.err }

// ExitCode returns the exit code for the process.
func (e *exitCodeError) ExitCode() int { return e.code }

// addMasterFlag adds the flag that says where the cluster is.
func addMasterFlag(cmd *cobra.Command, masters *[]string) {
	cmd.Flags().StringSliceVarP(masters, "master", "m", []string{"localhost:9333"},
		"masters, as host:port,... or https://host:port,...; the port defaults to 9333;\nif one master fails, the next is tried")
}

// addSpecFlags adds the flags that say how to store files.
func addSpecFlags(cmd *cobra.Command, spec *client.Spec) {
	f := cmd.Flags()
	f.StringVarP(&spec.Collection, "collection", "c", "", "collection to store the files in")
	f.StringVarP(&spec.Replication, "replication", "r", "",
		"three digits: extra copies in other data centers, other racks and other hosts;\n001 is two copies on two hosts (default: the cluster's)")
	f.StringVar(&spec.TTL, "ttl", "", "time until the files expire, such as 90m, 12h, 3d, 2w, 6M or 1y (default: never)")
}

var byteUnits = []struct {
	name string
	size float64
}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// formatBytes formats a number of bytes: "1.5 MiB".
func formatBytes[T int64 | uint64](n T) string {
	for _, u := range byteUnits {
		if float64(n) >= u.size {
			return strconv.FormatFloat(float64(n)/u.size, 'f', 1, 64) + " " + u.name
		}
	}
	return fmt.Sprintf("%d B", n)
}

// printJSON prints the output of --json, for all commands with a single result.
func printJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// byteSize is the value of a flag such as 1KiB, 4M or 1000.
type byteSize int64

func (b *byteSize) String() string { return strings.ReplaceAll(formatBytes(int64(*b)), " ", "") }

// Type is the name of the type in help texts.
func (b *byteSize) Type() string { return "size" }

// Set parses a number with an optional unit. K, KB and KiB all mean 1024 bytes.
func (b *byteSize) Set(s string) error {
	num := strings.ToUpper(strings.TrimSpace(s))
	num = strings.TrimSuffix(strings.TrimSuffix(num, "B"), "I")
	shift := 0
	if len(num) > 0 {
		if i := strings.IndexByte("KMGT", num[len(num)-1]); i >= 0 {
			num, shift = num[:len(num)-1], 10*(i+1)
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(num), 10, 64)
	if err != nil || n < 0 || n > (1<<62)>>shift {
		return fmt.Errorf("%q is not a size; examples: 1KiB, 4MiB, 1000", s)
	}
	*b = byteSize(n << shift)
	return nil
}

// failureStreak stops a tool when all further work would fail. It counts consecutive failures
// that are caused by the cluster.
type failureStreak struct {
	mu sync.Mutex
	n  int
}

const maxFailureStreak = 20

// record records the outcome of one file and reports whether to continue.
func (s *failureStreak) record(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || !client.Temporary(err) || errors.Is(err, volume.ErrCorrupt) {
		s.n = 0
		return true
	}
	s.n++
	return s.n < maxFailureStreak
}

// forEachFile calls one for each item, jobs at a time, and failed for each failure. Its error
// says why it ended early. verb describes the work, as in "stored".
func forEachFile[T any](ctx context.Context, jobs int, verb string, items []T, one func(context.Context, T) error, failed func(T, error)) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var g errgroup.Group
	g.SetLimit(jobs)
	var failing failureStreak
	for _, item := range items {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error {
			err := one(ctx, item)
			if ctx.Err() != nil && err != nil {
				return nil // reported once, below
			}
			var nobody *client.NoMasterError
			if errors.As(err, &nobody) {
				stop(nobody)
				return nil
			}
			if err != nil {
				failed(item, err)
			}
			if !failing.record(err) {
				stop(fmt.Errorf("%d files in a row could not be %s", maxFailureStreak, verb))
			}
			return nil
		})
	}
	_ = g.Wait() // its functions never return an error
	if ctx.Err() != nil {
		return fmt.Errorf("stopped early: %w", context.Cause(ctx))
	}
	return nil
}
