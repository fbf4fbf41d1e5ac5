package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"weedd/volume"
)

var errDisks = fmt.Errorf("each disk is a table; write [[%s]] and below it path = %q", disksKey, "/srv/weedd")

// parseDisks reads a comma-separated list of disks.
func parseDisks(s string) (disks []Disk, err error) {
	for word := range strings.SplitSeq(s, ",") {
		word = strings.TrimSpace(word)
		if word == "" {
			continue
		}
		d, err := parseDisk(word)
		if err != nil {
			return disks, err
		}
		disks = append(disks, d)
	}
	return disks, nil
}

// parseDisk reads the format of Disk.String.
func parseDisk(s string) (Disk, error) {
	parts := strings.Split(s, ":")
	d := Disk{Path: parts[0]}
	if len(parts) > 4 {
		return d, fmt.Errorf(`%q is not a valid disk; write path, path:type, path:type:max or path:type:max:index`, volume.Clip(s))
	}
	if len(parts) > 1 {
		t, err := parseDiskType(parts[1])
		if err != nil {
			return d, fmt.Errorf("%q %w", volume.Clip(parts[1]), err)
		}
		d.Type = t
	}
	if len(parts) > 2 {
		n, err := parseMax(parts[2])
		if err != nil {
			return d, fmt.Errorf("%q %w", volume.Clip(parts[2]), err)
		}
		d.Max = n
	}
	if len(parts) > 3 {
		d.Index = parts[3]
	}
	return d, nil
}

// A diskTable is a disk as written in the file.
type diskTable struct {
	Disk
	line int
	seen map[string]int // lines of its keys
}

func isListOfTables(v *unstable.Node) bool {
	if v.Kind != unstable.Array || !v.Child().Valid() {
		return false
	}
	for it := v.Children(); it.Next(); {
		if it.Node().Kind != unstable.InlineTable {
			return false
		}
	}
	return true
}

// disk begins a new disk and returns the function that reads the keys below its header.
func (s *scan) disk(header []string, line int) keyReader {
	s.disks = append(s.disks, diskTable{line: line, seen: map[string]int{}})
	return func(p []string, line int, v *unstable.Node) { s.putDisk(strings.Join(p[len(header):], "."), line, v) }
}

// putDisk reads a key of the disk begun last.
func (s *scan) putDisk(name string, line int, v *unstable.Node) {
	d := &s.disks[len(s.disks)-1]
	full := disksKey + "." + name
	if !slices.Contains(diskKeys, name) {
		s.complain(line, full, "unknown key%s", cmp.Or(didYouMean(name, diskKeys), "; a disk has path, type, max and index"))
		return
	}
	if first, ok := d.seen[name]; ok {
		s.complain(line, full, "given twice, first on line %d; every disk begins with its own [[%s]]", first, disksKey)
		return
	}
	d.seen[name] = line
	value := literal(v)
	text, isText := value.(string)
	if !isText && name != "max" {
		s.complain(line, full, "%s is not a string; write it in quotes", formatValue(value))
		return
	}
	var err error
	switch name {
	case "path":
		d.Path = text
	case "index":
		d.Index = text
	case "type":
		d.Type, err = parseDiskType(text)
	case "max":
		d.Max, err = parseMax(cmp.Or(text, formatValue(value)))
	}
	if err != nil {
		s.complain(line, full, "%s %v", formatValue(value), err)
	}
}

func parseDiskType(s string) (volume.DiskType, error) {
	t, err := volume.ParseDiskType(cleanText(s))
	if err != nil {
		return "", errors.New("is not a disk type; write hdd, ssd or a name of your choice")
	}
	return t, nil
}

func parseMax(s string) (int, error) {
	n, err := parseInt(cleanText(s))
	if err != nil || n < 0 {
		return 0, errors.New("is not a number of volumes; write a whole number, or 0 for as many as fit")
	}
	return n, nil
}

// finishDisks makes the tables of all disks the value of volume.disks, and complains about those without
// a path.
func (s *scan) finishDisks() {
	if len(s.disks) == 0 {
		return
	}
	disks := make([]Disk, len(s.disks))
	for i, d := range s.disks {
		disks[i] = d.Disk
		s.lines[fmt.Sprintf("%s[%d]", disksKey, i)] = d.line
		if _, ok := d.seen["path"]; !ok {
			s.complain(d.line, disksKey, "this disk has no path; write path = %q", "/srv/weedd")
		}
	}
	if _, ok := s.lines[disksKey]; !ok {
		s.lines[disksKey] = s.disks[0].line
	}
	k, _ := findKey(disksKey)
	s.markSection(k, s.disks[0].line)
	s.values[disksKey] = disks
}
