package command

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/volume"
)

// AddMasterFlag adds the flag that says where the cluster is.
func AddMasterFlag(cmd *cobra.Command, masters *[]string) {
	cmd.Flags().StringSliceVarP(masters, "master", "m", []string{"localhost:9333"},
		"masters, as host:port,... or https://host:port,...; the port defaults to 9333;\nif one master fails, the next is tried")
}

// AddSpecFlags adds the flags that say how to store files.
func AddSpecFlags(cmd *cobra.Command, spec *client.Spec) {
	f := cmd.Flags()
	f.StringVarP(&spec.Collection, "collection", "c", "", "collection to store the files in")
	f.StringVarP(&spec.Replication, "replication", "r", "",
		"three digits: extra copies in other data centers, other racks and other hosts;\n001 is two copies on two hosts (default: the cluster's)")
	f.StringVar(&spec.TTL, "ttl", "", "time until the files expire, such as 90m, 12h, 3d, 2w, 6M or 1y (default: never)")
}

// ByteSize is the value of a flag such as 1KiB, 4M or 1000.
type ByteSize int64

func (b *ByteSize) String() string { return strings.ReplaceAll(FormatBytes(int64(*b)), " ", "") }

// Type is the name of the type in help texts.
func (b *ByteSize) Type() string { return "size" }

// Set parses a number with an optional unit. K, KB and KiB all mean 1024 bytes.
func (b *ByteSize) Set(s string) error {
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
	*b = ByteSize(n << shift)
	return nil
}

// VolumeIDFlag is a flag for a volume number; 0 means none.
type VolumeIDFlag volume.ID

func (v *VolumeIDFlag) String() string { return strconv.FormatUint(uint64(*v), 10) }

// Type is the name of the type in help texts.
func (v *VolumeIDFlag) Type() string { return "number" }

// Set parses a volume number.
func (v *VolumeIDFlag) Set(s string) error {
	id, err := volume.ParseID(s)
	*v = VolumeIDFlag(id)
	return err
}

// ParsePast parses a time, a date, or a duration before now. A time without a zone is in that of now.
// A date or a minute stands for the last second that it covers.
func ParsePast(s string, now time.Time) (time.Time, error) {
	if ago, err := config.ParseDuration(strings.TrimSuffix(s, " ago")); err == nil && ago > 0 {
		return now.Add(-ago), nil
	}
	text := strings.Replace(s, " ", "T", 1)
	for _, form := range []struct {
		layout        string
		days, minutes int // that it covers
	}{{time.RFC3339, 0, 0}, {"2006-01-02T15:04:05", 0, 0}, {"2006-01-02T15:04", 0, 1}, {time.DateOnly, 1, 0}} {
		t, err := time.ParseInLocation(form.layout, text, now.Location())
		if err != nil || t.Year() < 1970 {
			continue
		}
		if form.days+form.minutes > 0 {
			t = t.AddDate(0, 0, form.days).Add(time.Duration(form.minutes)*time.Minute - time.Second)
		}
		return t, nil
	}
	return time.Time{}, fmt.Errorf(`%q is not a time; examples: 2026-01-31T12:00:00Z, "2026-01-31 14:30", 2026-01-31, 36h, 2d`, s)
}

// ParseSince parses a time, or a duration before now.
func ParseSince(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if d, err := config.ParseDuration(s); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return t, fmt.Errorf("--newer-than %q is neither a time (such as 2026-01-31T12:00:00Z) nor a duration (such as 24h)", s)
	}
	return t, nil
}
