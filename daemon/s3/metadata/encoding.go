package metadata

import (
	"fmt"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata/positional"
)

// format is the first byte of each message. The rest is in the encoding of package positional.
const format = 1

// MaxCommandSize is the size of the largest encoded command.
const MaxCommandSize = 2 << 20

// Message is what goes into the log, from node to node, or into a backup.
type Message interface {
	Entry | Command | Outcome | Result | Query | Answer | Item
}

// Encode returns the bytes of m. Decode gives the same value back, except that times are in UTC,
// and that empty slices and maps are nil.
func Encode[M Message](m M) []byte {
	return positional.Append(append(make([]byte, 0, 256), format), &m)
}

// Decode reads what Encode has written. It refuses all other bytes, also those with a field that
// only a newer build knows.
func Decode[M Message](b []byte) (M, error) {
	var m M
	if len(b) == 0 {
		return m, fmt.Errorf("decode %T: there are no bytes", m)
	}
	if b[0] != format {
		return m, fmt.Errorf("decode %T: format %d is unknown to this build of weedd; upgrade it", m, b[0])
	}
	if err := positional.Decode(b[1:], &m); err != nil {
		return *new(M), err
	}
	return m, nil
}

// EncodeCommand is Encode, but refuses a command that is too large for the log.
func EncodeCommand(c Command) ([]byte, error) {
	b := Encode(c)
	if len(b) > MaxCommandSize {
		return nil, s3error.New(s3error.MaxMessageLengthExceeded, "The request needs %d bytes in the log of the metadata; the limit is %d.", len(b), MaxCommandSize)
	}
	return b, nil
}

// EncodeEntry returns the encoding of an entry whose commands are encoded already. A command from
// another node must have passed Decode, since an entry that cannot be decoded stops all members.
func EncodeEntry(store string, now time.Time, commands [][]byte) []byte {
	if len(commands) == 0 {
		return Encode(Entry{Store: store, Now: now})
	}
	// The commands are the last field, and an empty command takes one byte. So an entry is encoded with
	// empty commands, and these are replaced by the real ones, each without its format byte.
	b := Encode(Entry{Store: store, Now: now, Commands: make([]Command, len(commands))})
	b = b[:len(b)-len(commands)]
	for _, c := range commands {
		b = append(b, c[1:]...)
	}
	return b
}
