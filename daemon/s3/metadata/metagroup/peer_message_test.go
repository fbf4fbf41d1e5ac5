package metagroup

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// transmit returns m as the other side reads it.
func transmit[H any](t *testing.T, m *message[H], err error) *message[H] {
	t.Helper()
	got := new(message[H])
	if err == nil {
		err = got.Unframe(slices.Concat(m.Frame()))
	}
	if err != nil {
		t.Fatal(err)
	}
	return got
}

const awkwardKey = "a\n\xff"

var calls = []struct {
	Request
	Response
}{
	{Request{Founding: Founding{"s\n", 2}, Relay: true}, Response{Index: 7}},
	{Request{Repeated: true, Command: &metadata.Command{PutObject: &metadata.PutObject{Key: awkwardKey}}}, Response{Outcome: metadata.Outcome{Unknown: true}}},
	{Request{Query: &metadata.Query{Secret: new("")}}, Response{Answer: metadata.Answer{Prefixes: []string{awkwardKey}}}},
	{Request{Query: &metadata.Query{}}, Response{Outcome: metadata.Outcome{Refusal: s3error.New(s3error.NoSuchKey, "%s", awkwardKey)}}},
}

func TestCallsArriveExactly(t *testing.T) {
	for _, c := range calls {
		up, err := encodeRequest(c.Request)
		if got, err := decodeRequest(transmit(t, up, err)); err != nil || !reflect.DeepEqual(got, c.Request) {
			t.Errorf("%+v arrived as %+v, %v", c.Request, got, err)
		}
		down, err := encodeResponse(c.Request, c.Response)
		if got, err := decodeResponse(transmit(t, down, err)); err != nil || !reflect.DeepEqual(got, c.Response) {
			t.Errorf("%+v arrived as %+v, %v", c.Response, got, err)
		}
	}
}

func TestWhatCannotBeCarriedIsRefused(t *testing.T) {
	for _, k := range []kind{"future", kindCommand, kindQuery} {
		_, err := decodeRequest(&message[requestHeader]{requestHeader{Kind: k}, []byte{0xff}})
		if !errors.Is(err, volume.ErrBadRequest) || !strings.Contains(err.Error(), "upgrade") {
			t.Errorf("an unreadable %s: %v", k, err)
		}
	}
	large := Response{Answer: metadata.Answer{Prefixes: []string{strings.Repeat("x", maxBody)}}}
	if _, err := encodeResponse(Request{Query: &metadata.Query{}}, large); !errors.Is(err, volume.ErrTooLarge) {
		t.Errorf("a large answer: %v", err)
	}
}

// Any bytes are either refused as a bad request, or mean the same when they are passed on.
func FuzzRequest(f *testing.F) {
	for _, c := range calls {
		m, _ := encodeRequest(c.Request)
		f.Add(slices.Concat(m.Frame()))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var m message[requestHeader]
		var first Request
		err := m.Unframe(b)
		if err == nil {
			first, err = decodeRequest(&m)
		}
		if err != nil {
			if !errors.Is(err, volume.ErrBadRequest) {
				t.Fatal(err)
			}
			return
		}
		again, err := encodeRequest(first)
		if second, err := decodeRequest(transmit(t, again, err)); err != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("%+v was passed on as %+v, %v", first, second, err)
		}
	})
}
