package volume

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// Key is the number of a file within the whole cluster.
type Key uint64

// Cookie is a random number that makes file ids unguessable.
type Cookie uint32

// FileID names a stored file. Its text form is "<volume>,<key><cookie>", in hex,
// the cookie always 8 digits, the key without leading zero bytes:
// "7,1f9a03c2b1".
type FileID struct {
	Volume ID
	Key    Key
	Cookie Cookie
}

// String returns the text form. Key 0 is printed as "00", so that the text can be parsed again.
func (f FileID) String() string {
	var b [12]byte
	binary.BigEndian.PutUint64(b[:], uint64(f.Key))
	binary.BigEndian.PutUint32(b[8:], uint32(f.Cookie))
	zeros := min(bits.LeadingZeros64(uint64(f.Key))/8, 7)
	text := strconv.AppendUint(make([]byte, 0, 35), uint64(f.Volume), 10)
	return string(hex.AppendEncode(append(text, ','), b[zeros:]))
}

// ParseFileID reads the text form of a file id. It accepts what the HTTP API
// accepts: upper case, leading zeros, an odd number of key digits, and a suffix
// "_N" that adds N to the key. Errors are ErrBadRequest.
func ParseFileID(s string) (FileID, error) {
	vid, rest, ok := strings.Cut(s, ",")
	if !ok {
		return FileID{}, fmt.Errorf("%w: file id %q has no comma; a valid one looks like 3,01637037d6", ErrBadRequest, Clip(s))
	}
	id, err := ParseID(vid)
	if err != nil {
		return FileID{}, err
	}
	k, c, err := ParseKeyCookie(rest)
	return FileID{Volume: id, Key: k, Cookie: c}, err
}

// ParseKeyCookie reads the part of a file id after the comma, "_N" included.
func ParseKeyCookie(s string) (Key, Cookie, error) {
	hex, suffix, hasDelta := s, "", false
	if i := strings.LastIndexByte(s, '_'); i >= 0 {
		hex, suffix, hasDelta = s[:i], s[i+1:], true
	}
	if len(hex) <= 8 {
		return 0, 0, fmt.Errorf("%w: Invalid fid: %s: needs more than 8 hex digits", ErrBadRequest, Clip(s))
	}
	if len(hex) > 24 {
		return 0, 0, fmt.Errorf("%w: KeyHash is too long. File id %s has more than 24 hex digits", ErrBadRequest, Clip(s))
	}
	key, err := strconv.ParseUint(hex[:len(hex)-8], 16, 64)
	if err != nil {
		return 0, 0, fmt.Errorf("%w: Parse needleId error: %s is not hex", ErrBadRequest, Clip(s))
	}
	cookie, err := strconv.ParseUint(hex[len(hex)-8:], 16, 32)
	if err != nil {
		return 0, 0, fmt.Errorf("%w: Parse cookie error: %s is not hex", ErrBadRequest, Clip(s))
	}
	if hasDelta && suffix != "" {
		delta, err := strconv.ParseUint(suffix, 10, 64)
		if err != nil {
			return 0, 0, fmt.Errorf("%w: Invalid fid: %s: _%s is not a number", ErrBadRequest, Clip(s), Clip(suffix))
		}
		if delta > math.MaxUint64-key {
			return 0, 0, fmt.Errorf("%w: Invalid fid: %s: delta overflows the key", ErrBadRequest, Clip(s))
		}
		key += delta
	}
	return Key(key), Cookie(cookie), nil
}

// Clip shortens client-sent text so that an error does not repeat a megabyte.
func Clip(s string) string {
	if len(s) > 64 {
		return strings.ToValidUTF8(s[:64], "?") + "…"
	}
	return strings.ToValidUTF8(s, "?")
}

// Placement says how many copies a volume has and how far apart they are. Its three
// digits xyz count the extra copies: x in other data centers, y on other racks of the
// same data center, z on other nodes of the same rack. The value is 100x+10y+z.
type Placement byte

// ParsePlacement reads up to three digits, padded with zeros on the left.
func ParsePlacement(s string) (Placement, error) {
	n, err := strconv.ParseUint("0"+s, 10, 16)
	if err != nil || len(s) > 3 {
		return 0, fmt.Errorf("%w: unknown replication type: %s; expected three digits, such as 001", ErrBadSpec, Clip(s))
	}
	if n > 255 {
		return 0, fmt.Errorf("%w: unexpected replication type: %s; at most 255", ErrBadSpec, s)
	}
	return Placement(n), nil
}

func (p Placement) String() string { return fmt.Sprintf("%03d", byte(p)) }

// Digits returns x, y, z.
func (p Placement) Digits() (dcs, racks, nodes int) {
	return int(p) / 100, int(p) / 10 % 10, int(p) % 10
}

// Copies is how many copies are asked for, 1 + x + y + z.
func (p Placement) Copies() int {
	x, y, z := p.Digits()
	return 1 + x + y + z
}

// MarshalText returns the three digits.
func (p Placement) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText reads what MarshalText wrote.
func (p *Placement) UnmarshalText(b []byte) (err error) {
	*p, err = ParsePlacement(string(b))
	return err
}

// TTL is a time to live as stored: a count and a unit. The zero value is none.
type TTL struct {
	Count byte
	Unit  byte // 0 none, 1 minute, 2 hour, 3 day, 4 week, 5 month (30 days), 6 year (365 days)
}

var ttlUnits = [...]struct {
	letter byte
	length time.Duration
}{
	1: {'m', time.Minute},
	2: {'h', time.Hour},
	3: {'d', 24 * time.Hour},
	4: {'w', 7 * 24 * time.Hour},
	5: {'M', 30 * 24 * time.Hour},
	6: {'y', 365 * 24 * time.Hour},
}

// ttlUnit returns the unit that a letter stands for, or 0.
func ttlUnit(letter byte) byte {
	for unit, u := range ttlUnits {
		if u.letter == letter {
			return byte(unit)
		}
	}
	return 0
}

// ParseTTL reads a number and a unit letter of m h d w M y; no letter means
// minutes. A value that does not fit into one byte and a unit is rounded up to the
// next that does, never down. Unknown units, negative counts and more than 255 years are
// ErrBadSpec; "" and "0" are no TTL.
func ParseTTL(s string) (TTL, error) {
	if s == "" {
		return TTL{}, nil
	}
	num, unit := s, byte(1)
	if last := s[len(s)-1]; last < '0' || last > '9' {
		num, unit = s[:len(s)-1], ttlUnit(last)
		if unit == 0 {
			return TTL{}, fmt.Errorf("%w: ttl %q: unknown unit; use m, h, d, w, M or y", ErrBadSpec, Clip(s))
		}
	}
	n, err := strconv.ParseUint(num, 10, 32)
	if err != nil {
		return TTL{}, fmt.Errorf("%w: ttl %q: %q is not a number", ErrBadSpec, Clip(s), Clip(num))
	}
	return fitTTL(n*uint64(ttlUnits[unit].length/time.Minute), s)
}

// fitTTL expresses a number of minutes as a count below 256 and a unit. text is what the user wrote, for the
// error.
func fitTTL(minutes uint64, text string) (TTL, error) {
	if minutes == 0 {
		return TTL{}, nil
	}
	per := func(u int) uint64 { return uint64(ttlUnits[u].length / time.Minute) }
	for _, u := range []int{6, 5, 4, 3, 2} { // the largest unit that divides it
		if minutes%per(u) == 0 && minutes/per(u) < 256 {
			return TTL{byte(minutes / per(u)), byte(u)}, nil
		}
	}
	for _, u := range []int{1, 2, 3, 4, 5, 6} { // else the finest that holds it, rounded up
		if n := (minutes + per(u) - 1) / per(u); n < 256 {
			return TTL{byte(n), byte(u)}, nil
		}
	}
	return TTL{}, fmt.Errorf("%w: ttl %q is longer than 255 years", ErrBadSpec, Clip(text))
}

// String returns the text form, "" for none.
func (t TTL) String() string {
	if t.Count == 0 || t.Unit == 0 || int(t.Unit) >= len(ttlUnits) {
		return ""
	}
	return strconv.Itoa(int(t.Count)) + string(ttlUnits[t.Unit].letter)
}

// Duration is the length of time, 0 for none.
func (t TTL) Duration() time.Duration {
	if int(t.Unit) >= len(ttlUnits) {
		return 0
	}
	return time.Duration(t.Count) * ttlUnits[t.Unit].length
}

// IsZero reports whether there is no time to live.
func (t TTL) IsZero() bool { return t.Count == 0 || t.Unit == 0 }

// MarshalText returns the text form.
func (t TTL) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText reads what MarshalText wrote, without fitting it to other units:
// the bytes on disk are used as they are.
func (t *TTL) UnmarshalText(b []byte) error {
	*t = TTL{}
	if len(b) == 0 {
		return nil
	}
	n, err := strconv.ParseUint(string(b[:len(b)-1]), 10, 8)
	unit := ttlUnit(b[len(b)-1])
	if err != nil || unit == 0 {
		return fmt.Errorf("%w: ttl %q", ErrBadSpec, Clip(string(b)))
	}
	*t = TTL{byte(n), unit}
	return nil
}

// ParseCollection checks a collection name: letters, digits, _ . and -, not
// beginning with a dot or an underscore, at most 128 bytes. "" is the default
// collection.
func ParseCollection(s string) (string, error) {
	if len(s) > 128 || strings.HasPrefix(s, ".") || strings.HasPrefix(s, "_") {
		return "", fmt.Errorf("%w: collection %q: must have at most 128 characters and not begin with . or _", ErrBadSpec, Clip(s))
	}
	for _, r := range s {
		if !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("_.-", r)) {
			return "", fmt.Errorf("%w: collection %q: only letters, digits, _ . and - are allowed", ErrBadSpec, Clip(s))
		}
	}
	return s, nil
}

// ParseDiskType lower-cases the name of a disk type; "hdd" is "".
func ParseDiskType(s string) (DiskType, error) {
	s = strings.ToLower(s)
	if s == "hdd" {
		s = ""
	}
	if _, err := ParseCollection(s); err != nil {
		return "", fmt.Errorf("%w: disk type %q: only letters, digits, _ . and - are allowed", ErrBadSpec, Clip(s))
	}
	return DiskType(s), nil
}

// ParseSpec reads the kind of volume that a client asks for. If it names no replication,
// the spec gets the placement usual. Errors are ErrBadSpec.
func ParseSpec(replication, ttl, collection, disk string, usual Placement) (s Spec, err error) {
	s.Placement = usual
	if replication != "" {
		if s.Placement, err = ParsePlacement(replication); err != nil {
			return s, err
		}
	}
	if s.TTL, err = ParseTTL(ttl); err != nil {
		return s, err
	}
	if s.Collection, err = ParseCollection(collection); err != nil {
		return s, err
	}
	s.Disk, err = ParseDiskType(disk)
	return s, err
}
