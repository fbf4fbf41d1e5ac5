package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts/channel"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

var roleNames = []string{"master", "volume"}

// decode converts a value from the file (string, int64, float64, bool, []any, or
// badValue) to the type of the key. It does not look at other keys.
func (k key) decode(v any) (any, error) {
	if list, ok := v.([]any); ok {
		return k.decodeList(list)
	}
	text, ok := v.(string)
	if !ok {
		switch k.field(new(Config)).(type) {
		case *string, *netip.Addr, *[]string, *cluster.Role, *[]Disk, *[]Issuer, *channel.Address, *[]channel.Address:
			return nil, fmt.Errorf("%s is not a string; write it in quotes, as in %s", formatValue(v), k.example())
		}
		text = formatValue(v)
		if hours, err := k.read(text); v == badValue(text) && err == nil { // TOML takes the beginning of 22:00-06:00 for a time
			return nil, fmt.Errorf("text needs quotes; write %s = %s", k.short(), literalOf(hours))
		}
	}
	return k.decodeText(text, formatValue(v))
}

// decodeText is decode for text. Errors quote the text as shown, which is how the operator wrote it.
func (k key) decodeText(text, shown string) (any, error) {
	value, err := k.read(text)
	switch value.(type) {
	case []string, cluster.Role, []Disk, []Issuer: // their errors already name the bad word
		return value, err
	}
	if err != nil {
		return nil, fmt.Errorf("%s %w", shown, err)
	}
	return value, nil
}

// decodeList is decode for a list, whose items must be strings.
func (k key) decodeList(list []any) (any, error) {
	switch k.field(new(Config)).(type) {
	case *[]string, *cluster.Role, *[]Issuer, *[]channel.Address:
	case *[]Disk:
		if slices.ContainsFunc(list, func(v any) bool { _, ok := v.(string); return !ok }) || len(list) == 0 {
			return nil, errDisks
		}
	default:
		return nil, fmt.Errorf("is a list; write one value without brackets, as in %s", k.example())
	}
	words := make([]string, len(list))
	for i, v := range list {
		s, ok := v.(string)
		if !ok {
			return nil, fmt.Errorf("%s is not a string; write each item in quotes, as in %s", formatValue(v), k.example())
		}
		words[i] = s
	}
	if k.name == "disks" && len(words) > 0 { // a path may have a comma
		return words, nil
	}
	if k.name == alertsToKey { // a URL may have a comma
		return k.read(strings.Join(words, "\n"))
	}
	return k.read(strings.Join(words, ","))
}

// read converts text to the type of the key. The text is a string from the file, or the
// value of an environment variable. Lists are separated by commas. Errors are phrased to
// follow the text, as in "is not a number".
func (k key) read(s string) (any, error) {
	switch k.field(new(Config)).(type) {
	case *string:
		return k.choose(s), nil
	case *[]Disk:
		return parseDisks(s)
	case *[]Issuer:
		return parseIssuers(s)
	case *channel.Address:
		return channel.Address(strings.TrimSpace(s)), nil
	case *[]channel.Address:
		return parseAddresses(s), nil
	}
	s = cleanText(s)
	switch k.field(new(Config)).(type) {
	case *bool:
		return parseBool(s)
	case *int:
		if k.max == maxPort {
			return parsePort(s)
		}
		return parseInt(s)
	case *Share:
		return parseShare(s)
	case *Hours:
		return parseHours(s)
	case *Shards:
		return parseShards(s)
	case *Listen:
		if k.optional && s == "0" {
			return Listen{}, nil
		}
		return parseListen(s)
	case *netip.Addr:
		return parseFloating(s)
	case *GRPC:
		switch s {
		case autoPort:
			return GRPC{}, nil
		case "0":
			return GRPC{Off: true}, nil
		}
		l, err := parseListen(s)
		return GRPC{Listen: l}, err
	case *time.Duration:
		return ParseDuration(s)
	case *Size:
		return ParseSize(s)
	case *Memory:
		return parseMemory(s)
	case *volume.Placement:
		p, err := volume.ParsePlacement(s)
		if err != nil || len(s) != 3 {
			return nil, errors.New(`is not a replication code; write "000" for one copy, "001" for two on two hosts, "002" for three`)
		}
		return p, nil
	case *cluster.Role:
		return parseRoles(splitWords(s))
	}
	return splitWords(s), nil
}

// choose returns the key's choice that equals s apart from case; s if there is none.
func (k key) choose(s string) string {
	i := slices.IndexFunc(k.choices, func(c string) bool { return strings.EqualFold(c, cleanText(s)) })
	if i < 0 {
		return s
	}
	return k.choices[i]
}

// cleanText removes the quotes, spaces and special characters that people and word processors
// put around a word.
func cleanText(s string) string { return textfile.Unquote(strings.TrimSpace(replaceLookalikes(s))) }

// splitWords splits a list at commas, semicolons and spaces. An empty list is returned as
// nil, as in the defaults.
func splitWords(s string) []string {
	if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") && strings.ContainsAny(s, "\"'") { // as in the file
		s = s[1 : len(s)-1]
	}
	words := strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(",; \t\r\n", r) })
	if len(words) == 0 {
		return nil
	}
	for i, w := range words {
		words[i] = strings.Trim(w, `"'`)
	}
	return words
}

func parseBool(s string) (bool, error) {
	switch strings.ToLower(s) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	}
	return false, errors.New("is neither true nor false")
}

func parseRoles(words []string) (roles cluster.Role, err error) {
	for _, w := range words {
		switch strings.ToLower(w) {
		case "master":
			roles |= cluster.RoleMaster
		case "volume":
			roles |= cluster.RoleVolume
		default:
			return 0, fmt.Errorf("unknown role %q%s", volume.Clip(w), cmp.Or(didYouMean(w, roleNames), "; the roles are master and volume"))
		}
	}
	return roles, nil
}

// badValue is a value from the file that fits no key, such as a date.
type badValue string

// formatValue formats a value from the file for an error message.
func formatValue(v any) string {
	switch v := v.(type) {
	case string:
		return strconv.Quote(volume.Clip(v))
	case badValue:
		return string(v)
	case []any:
		return "a list"
	}
	return fmt.Sprint(v)
}
