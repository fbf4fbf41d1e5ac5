package positional

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"reflect"
	"time"
)

// errUnknownField means that a newer build has written the bytes, unless they are damaged.
var errUnknownField = errors.New("a field is unknown to this build of weedd; upgrade it")

var (
	errShort     = errors.New("the bytes end early")
	errMalformed = errors.New("the bytes are malformed")
)

// Decode replaces *v by the value that all of b encodes. The value shares no memory with b.
func Decode[T any](b []byte, v *T) error {
	rest, err := DecodePrefix(b, v)
	if err == nil && len(rest) > 0 {
		return fmt.Errorf("%d bytes follow the end of a %T", len(rest), *v)
	}
	return err
}

// DecodePrefix replaces *v by the value at the start of b, and returns the bytes after it.
func DecodePrefix[T any](b []byte, v *T) (rest []byte, err error) {
	*v = *new(T)
	d := decoder{rest: b}
	d.value(reflect.ValueOf(v).Elem())
	if d.err != nil {
		return nil, fmt.Errorf("decode %T: %w", *v, d.err)
	}
	return d.rest, nil
}

// decoder consumes bytes. After its first error it yields only zeros.
type decoder struct {
	rest []byte
	err  error
}

// require fails the decoder with err unless ok. Only the first error is kept.
func (d *decoder) require(ok bool, err error) {
	if !ok && d.err == nil {
		d.rest, d.err = nil, err
	}
}

// unsigned reads a varint. It refuses one with needless trailing zeros, since each value has only one encoding.
func (d *decoder) unsigned() uint64 {
	if b := d.rest; len(b) > 0 && b[0] < 0x80 {
		d.rest = b[1:]
		return uint64(b[0])
	}
	x, n := binary.Uvarint(d.rest)
	d.require(n != 0, errShort)
	d.require(n == 1 || n > 1 && d.rest[n-1] != 0, errMalformed) // n is negative after an overflow
	if d.err != nil {
		return 0
	}
	d.rest = d.rest[n:]
	return x
}

func (d *decoder) signed() int64 {
	x := d.unsigned()
	return int64(x>>1) ^ -int64(x&1)
}

// length reads a count of things, each of which needs at least one byte.
func (d *decoder) length() int {
	n := d.unsigned()
	d.require(n <= uint64(len(d.rest)), errShort)
	if d.err != nil {
		return 0
	}
	return int(n)
}

func (d *decoder) bytes(n int) []byte {
	d.require(n <= len(d.rest), errShort)
	if d.err != nil {
		return nil
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

// value decodes the next value into v, and reports whether it is empty as isEmpty defines that.
func (d *decoder) value(v reflect.Value) (empty bool) {
	switch v.Kind() {
	case reflect.Bool:
		x := d.unsigned()
		d.require(x <= 1, errMalformed)
		v.SetBool(x == 1)
		return x == 0
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		x := d.unsigned()
		d.require(!v.OverflowUint(x), errMalformed)
		v.SetUint(x)
		return x == 0
	case reflect.Int, reflect.Int64:
		x := d.signed()
		d.require(!v.OverflowInt(x), errMalformed)
		v.SetInt(x)
		return x == 0
	case reflect.String:
		b := d.bytes(d.length())
		v.SetString(string(b))
		return len(b) == 0
	case reflect.Array:
		copy(v.Bytes(), d.bytes(v.Len()))
		return v.IsZero()
	case reflect.Slice:
		d.elements(v)
		return v.Len() == 0
	case reflect.Map:
		d.pairs(v)
		return v.Len() == 0
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.value(v.Elem())
		return false
	case reflect.Struct:
		return d.fields(v)
	}
	panic("positional: no encoding for " + v.Type().String())
}

func (d *decoder) elements(v reflect.Value) {
	n := d.length()
	if isBytes(v) {
		v.SetBytes(append([]byte(nil), d.bytes(n)...))
		return
	}
	// The slice grows with what is decoded, so a wrong length allocates little.
	v.Grow(min(n, 1024))
	for i := 0; i < n && d.err == nil; i++ {
		v.Grow(1)
		v.SetLen(i + 1)
		d.value(v.Index(i))
	}
}

// pairs decodes a map into v. Its keys must be in ascending order.
func (d *decoder) pairs(v reflect.Value) {
	n := d.length()
	if n > 0 {
		v.Set(reflect.MakeMap(v.Type()))
	}
	var previous string
	for i := 0; i < n && d.err == nil; i++ {
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		d.value(key)
		d.value(value)
		d.require(i == 0 || previous < key.String(), errMalformed)
		previous = key.String()
		v.SetMapIndex(key, value)
	}
}

// fields decodes a struct or a time into v, and reports whether it is empty. A struct begins with one
// bit for each field that follows, and none of those may be empty.
func (d *decoder) fields(v reflect.Value) (empty bool) {
	if v.Type() == timeType {
		seconds, nanoseconds := d.signed(), d.unsigned()
		d.require(nanoseconds < 1e9, errMalformed)
		t, _ := reflect.TypeAssert[*time.Time](v.Addr())
		*t = time.Unix(seconds, int64(nanoseconds)).UTC()
		return t.IsZero()
	}
	present := d.unsigned()
	d.require(present>>v.NumField() == 0, errUnknownField)
	for left := present; left != 0 && d.err == nil; left &= left - 1 { // each round clears the lowest bit
		isEmpty := d.value(v.Field(bits.TrailingZeros64(left)))
		d.require(!isEmpty, errMalformed)
	}
	return present == 0
}
