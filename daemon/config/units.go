package config

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Share is a fraction of a whole, from 0 to 1.
type Share float64

func (s Share) String() string { return strconv.FormatFloat(float64(s), 'g', -1, 64) }

// Memory is a number of bytes, or a percentage of the memory that the process may use. As
// text it is a size, or "20%".
type Memory struct {
	Bytes   Size // 0 if Percent is set
	Percent int
}

func (m Memory) String() string {
	if m.Percent > 0 {
		return strconv.Itoa(m.Percent) + "%"
	}
	return m.Bytes.String()
}

// Of returns the number of bytes, given that the process may use all bytes of memory.
func (m Memory) Of(all int64) int64 { return int64(m.Bytes) + all/100*int64(m.Percent) }

// Size is a number of bytes. As text it has a unit: "30GB" (powers of 1000) or "512MiB"
// (powers of 1024).
type Size int64

// Units of sizes.
const (
	KB, KiB Size = 1e3, 1 << 10
	MB, MiB Size = 1e6, 1 << 20
	GB, GiB Size = 1e9, 1 << 30
	TB, TiB Size = 1e12, 1 << 40
)

// A unit has the name that we write, its factor, and other accepted names in lower case.
type unit struct {
	name   string
	factor int64
	also   []string
}

var sizeUnits = []unit{
	{"TiB", int64(TiB), []string{"ti", "tebibyte", "tebibytes"}},
	{"TB", int64(TB), []string{"t", "terabyte", "terabytes"}},
	{"GiB", int64(GiB), []string{"gi", "gibibyte", "gibibytes"}},
	{"GB", int64(GB), []string{"g", "gigabyte", "gigabytes"}},
	{"MiB", int64(MiB), []string{"mi", "mebibyte", "mebibytes"}},
	{"MB", int64(MB), []string{"m", "megabyte", "megabytes"}},
	{"KiB", int64(KiB), []string{"ki", "kibibyte", "kibibytes"}},
	{"KB", int64(KB), []string{"k", "kilobyte", "kilobytes"}},
	{"B", 1, []string{"byte", "bytes"}},
}

var timeUnits = []unit{
	{"ns", int64(time.Nanosecond), nil},
	{"us", int64(time.Microsecond), []string{"µs", "μs"}}, // the two letters that look like this
	{"ms", int64(time.Millisecond), []string{"millisecond", "milliseconds"}},
	{"s", int64(time.Second), []string{"sec", "secs", "second", "seconds"}},
	{"m", int64(time.Minute), []string{"min", "mins", "minute", "minutes"}},
	{"h", int64(time.Hour), []string{"hr", "hrs", "hour", "hours"}},
	{"d", int64(24 * time.Hour), []string{"day", "days"}},
	{"w", int64(7 * 24 * time.Hour), []string{"week", "weeks"}},
}

func findUnit(units []unit, name string) (unit, bool) {
	name = strings.ToLower(name)
	i := slices.IndexFunc(units, func(u unit) bool { return strings.ToLower(u.name) == name || slices.Contains(u.also, name) })
	if i < 0 {
		return unit{}, false
	}
	return units[i], true
}

// String writes the size in the largest unit that gives a whole number.
func (s Size) String() string {
	if s == 0 {
		return "0B"
	}
	best := sizeUnits[len(sizeUnits)-1]
	for _, u := range sizeUnits {
		if int64(s)%u.factor == 0 && u.factor > best.factor {
			best = u
		}
	}
	return strconv.FormatInt(int64(s)/best.factor, 10) + best.name
}

// The errors of the functions below follow the text that was read: "5 gigs" is not a size.

var thousands = regexp.MustCompile(`^[-+]?\d{1,3}(,\d{3})+$`)

// parseNumber reads a number and rejects ambiguous commas.
func parseNumber(s string) (float64, error) {
	s = strings.TrimSpace(s)
	if point := strings.ReplaceAll(s, ",", "."); point != s {
		if thousands.MatchString(s) {
			return 0, fmt.Errorf("has an ambiguous comma; write %s or %s", strings.ReplaceAll(s, ",", ""), point)
		}
		if _, err := strconv.ParseFloat(point, 64); err == nil {
			return 0, fmt.Errorf("has a comma; use a decimal point, %s", point)
		}
	}
	n, err := strconv.ParseFloat(strings.ReplaceAll(s, "_", ""), 64)
	if err != nil {
		return 0, errors.New("is not a number")
	}
	return n, nil
}

// parseInt reads a whole number. 3.0 counts as one.
func parseInt(s string) (int, error) {
	n, err := parseNumber(s)
	switch {
	case err != nil && strings.Contains(s, ","):
		return 0, err
	case err != nil || n != math.Trunc(n):
		return 0, errors.New("is not a whole number")
	case math.Abs(n) > math.MaxInt32:
		return 0, errors.New("is out of range")
	}
	return int(n), nil
}

// parseShare reads "0.3" and "30%".
func parseShare(s string) (Share, error) {
	number, percent := strings.CutSuffix(strings.TrimSpace(s), "%")
	n, err := parseNumber(number)
	if percent {
		n /= 100
	}
	return Share(n), err
}

// parseMemory reads the format of Memory.String.
func parseMemory(s string) (Memory, error) {
	number, ok := strings.CutSuffix(strings.TrimSpace(s), "%")
	if !ok {
		n, err := ParseSize(s)
		return Memory{Bytes: n}, err
	}
	n, err := parseInt(number)
	if err != nil || n < 1 || n > 100 {
		return Memory{}, errors.New("is not a valid percentage; write a whole number from 1% to 100%")
	}
	return Memory{Percent: n}, nil
}

// quantity matches a number and its unit, with surrounding spaces.
var quantity = regexp.MustCompile(`^\s*([-+]?[0-9.,_]+)\s*([^\s\d.,+_-]*)\s*`)

// ParseSize reads a number with a unit, such as "1.5GiB".
func ParseSize(s string) (Size, error) {
	m := quantity.FindStringSubmatch(s)
	if m == nil || len(m[0]) != len(s) {
		return 0, errors.New(`is not a size; write a number and a unit, as in "512MiB"`)
	}
	n, err := parseNumber(m[1])
	if err != nil {
		return 0, err
	}
	u, ok := findUnit(sizeUnits, m[2])
	switch {
	case n == 0 && m[2] == "":
		return 0, nil
	case m[2] == "" && n < float64(MiB):
		return 0, fmt.Errorf(`has no unit; sizes need one, as in "%sMiB"`, m[1])
	case m[2] == "":
		return 0, fmt.Errorf(`has no unit; sizes need one, as in "%sB"`, m[1])
	case !ok:
		return 0, errors.New("has an unknown unit; sizes end in B, KB, MB, GB, TB (powers of 1000) or KiB, MiB, GiB, TiB (powers of 1024)")
	}
	n *= float64(u.factor)
	if !(n >= 0 && n <= 1<<60) {
		return 0, errors.New("is out of range; a size must be between 0B and 1048576TiB")
	}
	return Size(n), nil
}

// ParseDuration reads numbers with units, such as "1h30m", "10 min" or "7 days".
func ParseDuration(s string) (time.Duration, error) {
	if d, err := time.ParseDuration(s); err == nil {
		return d, nil
	}
	total, rest := 0.0, s
	for rest != "" {
		m := quantity.FindStringSubmatch(rest)
		if m == nil {
			return 0, errNoDuration
		}
		n, err := parseNumber(m[1])
		if err != nil {
			return 0, err
		}
		u, ok := findUnit(timeUnits, m[2])
		switch {
		case m[2] == "" && len(m[0]) == len(s):
			return 0, fmt.Errorf(`has no unit; durations need one, as in "%[1]ss", "%[1]sh" or "%[1]sd"`, m[1])
		case m[2] == "M": // M could be minutes or months
			return 0, fmt.Errorf(`could be minutes or months; write "%sm" for minutes`, m[1])
		case !ok:
			return 0, errNoDuration
		}
		total += n * float64(u.factor)
		rest = rest[len(m[0]):]
	}
	if s == "" || !(math.Abs(total) < math.MaxInt64) {
		return 0, errNoDuration
	}
	return time.Duration(total), nil
}

var errNoDuration = errors.New(`is not a duration; write it as in "300ms", "5s", "10m", "1h30m" or "7d"`)
