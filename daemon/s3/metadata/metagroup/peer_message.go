package metagroup

import (
	"bytes"
	"encoding/json"
	"fmt"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// maxBody keeps a message below the limit of the internal port.
const maxBody = 15 << 20

// message is a header in one line of JSON, and a body in the exact encoding of package metadata.
type message[H any] struct {
	header H
	body   []byte
}

// kind says what the body of a message is. A message without a kind has no body.
type kind string

const (
	kindCommand kind = "command"
	kindQuery   kind = "query"
	kindOutcome kind = "outcome"
	kindAnswer  kind = "answer"
)

type requestHeader struct {
	Kind     kind     `json:"kind,omitempty"`
	Founding Founding `json:"founding"`
	Relay    bool     `json:"relay,omitempty"`
	Repeated bool     `json:"repeated,omitempty"`
}

type responseHeader struct {
	Kind  kind   `json:"kind,omitempty"`
	Index uint64 `json:"index"`
}

// Frame implements peercall.Framed.
func (m *message[H]) Frame() (header, payload []byte) {
	header, _ = json.Marshal(m.header) // strings, numbers and booleans cannot fail
	return append(header, '\n'), m.body
}

// Unframe implements peercall.Framed.
func (m *message[H]) Unframe(b []byte) error {
	header, body, _ := bytes.Cut(b, []byte{'\n'})
	if err := json.Unmarshal(header, &m.header); err != nil {
		return fmt.Errorf("%w: header of a call of the metadata: %w", volume.ErrBadRequest, err)
	}
	m.body = body
	return nil
}

func encodeRequest(r Request) (m *message[requestHeader], err error) {
	m = &message[requestHeader]{header: requestHeader{Founding: r.Founding, Relay: r.Relay, Repeated: r.Repeated}}
	switch {
	case r.Command != nil:
		m.header.Kind, m.body = kindCommand, metadata.Encode(*r.Command)
	case r.Query != nil:
		m.header.Kind, m.body = kindQuery, metadata.Encode(*r.Query)
	}
	return m, checkSize(m.header.Kind, m.body)
}

func decodeRequest(m *message[requestHeader]) (r Request, err error) {
	r = Request{Founding: m.header.Founding, Relay: m.header.Relay, Repeated: m.header.Repeated}
	switch m.header.Kind {
	case "":
	case kindCommand:
		r.Command = new(metadata.Command)
		*r.Command, err = metadata.Decode[metadata.Command](m.body)
	case kindQuery:
		r.Query = new(metadata.Query)
		*r.Query, err = metadata.Decode[metadata.Query](m.body)
	default:
		err = fmt.Errorf("unknown kind %q", m.header.Kind)
	}
	if err != nil {
		return Request{}, fmt.Errorf("%w: this master cannot read a request to the metadata (%v); if it is older than the sender, upgrade it", volume.ErrBadRequest, err)
	}
	return r, nil
}

func encodeResponse(to Request, r Response) (*message[responseHeader], error) {
	m := &message[responseHeader]{header: responseHeader{Index: r.Index}}
	switch {
	case to.Command != nil || r.Outcome.Refusal != nil:
		m.header.Kind, m.body = kindOutcome, metadata.Encode(r.Outcome)
	case to.Query != nil:
		m.header.Kind, m.body = kindAnswer, metadata.Encode(r.Answer)
	}
	return m, checkSize(m.header.Kind, m.body)
}

func decodeResponse(m *message[responseHeader]) (r Response, err error) {
	r.Index = m.header.Index
	switch m.header.Kind {
	case "":
	case kindOutcome:
		r.Outcome, err = metadata.Decode[metadata.Outcome](m.body)
	case kindAnswer:
		r.Answer, err = metadata.Decode[metadata.Answer](m.body)
	default:
		err = fmt.Errorf("unknown kind %q", m.header.Kind)
	}
	if err != nil {
		return Response{}, fmt.Errorf("this master cannot read a response of the metadata (%v); if it is older than the leader, upgrade it", err)
	}
	return r, nil
}

func checkSize(k kind, body []byte) error {
	if len(body) > maxBody {
		return fmt.Errorf("%w: the %s has %d bytes, and masters exchange at most %d", volume.ErrTooLarge, k, len(body), maxBody)
	}
	return nil
}
