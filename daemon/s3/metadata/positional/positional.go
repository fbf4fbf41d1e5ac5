// Package positional encodes Go values as compact bytes. A field is known by its position in its
// struct. Each value has exactly one encoding, and Decode accepts no other.
//
//	bool       one byte, 0 or 1
//	unsigned   a varint
//	signed     a zigzag varint
//	string     its length, then its bytes; likewise []byte
//	[n]byte    its bytes
//	time.Time  signed seconds since 1970, then nanoseconds; it comes back in UTC
//	slice      its length, then its elements; an empty one comes back as nil
//	map        its length, then its string keys in order, each with its value
//	struct     a varint with bit i set if field i is not empty, then those fields
//	pointer    what it points to; only a field may be a pointer, and it is empty if nil
//
// Since fields have no names in it, a struct may grow at its end, up to 64 fields, and in no
// other way. Values that leave the new field empty keep their bytes. An older build refuses the
// others with errUnknownField.
package positional

import (
	"encoding/binary"
	"reflect"
	"slices"
	"strings"
	"time"
)

var timeType = reflect.TypeFor[time.Time]()

// Append appends the encoding of *v to b. It panics if T holds a type that has no encoding.
func Append[T any](b []byte, v *T) []byte {
	return appendValue(b, reflect.ValueOf(v).Elem())
}

func appendValue(b []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Bool:
		if v.Bool() {
			return append(b, 1)
		}
		return append(b, 0)
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		return binary.AppendUvarint(b, v.Uint())
	case reflect.Int, reflect.Int64:
		return binary.AppendVarint(b, v.Int())
	case reflect.String:
		return append(binary.AppendUvarint(b, uint64(v.Len())), v.String()...)
	case reflect.Array:
		return append(b, v.Bytes()...)
	case reflect.Slice:
		return appendSlice(b, v)
	case reflect.Map:
		return appendMap(b, v)
	case reflect.Pointer:
		return appendValue(b, v.Elem())
	case reflect.Struct:
		return appendStruct(b, v)
	}
	panic("positional: no encoding for " + v.Type().String())
}

func appendSlice(b []byte, v reflect.Value) []byte {
	b = binary.AppendUvarint(b, uint64(v.Len()))
	if isBytes(v) {
		return append(b, v.Bytes()...)
	}
	for i := range v.Len() {
		b = appendValue(b, v.Index(i))
	}
	return b
}

func appendMap(b []byte, v reflect.Value) []byte {
	keys := v.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	b = binary.AppendUvarint(b, uint64(len(keys)))
	for _, key := range keys {
		b = appendValue(appendValue(b, key), v.MapIndex(key))
	}
	return b
}

// appendStruct appends a time as its seconds and nanoseconds. Any other struct begins with one bit for each field
// that is not empty, and these fields follow.
func appendStruct(b []byte, v reflect.Value) []byte {
	if v.Type() == timeType {
		t, _ := reflect.TypeAssert[time.Time](v)
		return binary.AppendUvarint(binary.AppendVarint(b, t.Unix()), uint64(t.Nanosecond()))
	}
	var present uint64
	for i := range v.NumField() {
		if !isEmpty(v.Field(i)) {
			present |= 1 << i
		}
	}
	b = binary.AppendUvarint(b, present)
	for i := 0; present>>i != 0; i++ {
		if present>>i&1 == 1 {
			b = appendValue(b, v.Field(i))
		}
	}
	return b
}

func isBytes(v reflect.Value) bool { return v.Type().Elem().Kind() == reflect.Uint8 }

// isEmpty reports whether a struct leaves out the field v.
func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Map:
		return v.Len() == 0
	case reflect.Struct:
		if v.Type() == timeType {
			t, _ := reflect.TypeAssert[time.Time](v)
			return t.IsZero()
		}
		if v.IsZero() { // much quicker than its fields
			return true
		}
		for i := range v.NumField() {
			if !isEmpty(v.Field(i)) {
				return false
			}
		}
		return true
	}
	return v.IsZero()
}
