package audit

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"weedd/daemon/s3/metadata"
)

// Actor is the kind of who has acted.
type Actor string

// The actors.
const (
	Client    Actor = "client" // of S3, with or without a key
	Admin     Actor = "admin"
	Lifecycle Actor = "lifecycle"
)

// Line is one line of the log. daemon/docs/reference/S3.md describes its fields, which programs read.
// None of them may get a secret, an access key, a token, a signature or a query.
type Line struct {
	Time        time.Time `json:"time"` // Add sets it
	RequestID   string    `json:"request_id,omitempty"`
	Actor       Actor     `json:"actor"`
	KeyName     string    `json:"key_name,omitempty"`
	ClaimedName string    `json:"claimed_key_name,omitempty"`
	Session     string    `json:"session,omitempty"`
	Issuer      string    `json:"issuer,omitempty"`
	Subject     string    `json:"subject,omitempty"`
	Address     string    `json:"address,omitempty"`
	Operation   string    `json:"operation"`
	Bucket      string    `json:"bucket,omitempty"`
	Object      string    `json:"object,omitempty"`
	Version     string    `json:"version,omitempty"`
	Marker      bool      `json:"delete_marker,omitempty"`
	Upload      string    `json:"upload,omitempty"`
	CopySource  string    `json:"copy_source,omitempty"`
	Change      string    `json:"change,omitempty"`
	Status      int       `json:"status,omitempty"`
	Error       string    `json:"error,omitempty"`
	BytesIn     int64     `json:"bytes_in,omitempty"`
	BytesOut    int64     `json:"bytes_out,omitempty"`
	Seconds     float64   `json:"seconds,omitempty"`
}

// Rewound returns a line for the version or delete marker that a command of a rewind has added, if it has.
func Rewound(c metadata.Command, result metadata.Result) (lines []Line) {
	switch {
	case c.UndoableTo.IsZero():
		return nil
	case result.Object != nil:
		lines = []Line{{Object: result.Object.Key, Version: string(result.Object.Version)}}
	case c.ReturnVersions != nil:
		for _, item := range c.ReturnVersions.Items {
			lines = append(lines, Line{Object: item.Key})
		}
	case c.DeleteObjects != nil:
		for _, d := range c.DeleteObjects.Objects {
			lines = append(lines, Line{Object: d.Key})
		}
		for _, d := range result.Deleted {
			lines[d.Index].Version, lines[d.Index].Marker = string(d.Version), true
		}
	}
	for _, refused := range slices.Backward(result.Refused) {
		lines = slices.Delete(lines, refused.Index, refused.Index+1)
	}
	return lines
}

// maxText bounds a client's text in a line. Every valid one fits, even a source with each byte escaped.
const maxText = 4 * metadata.MaxKeyLength

// encode returns the line with its end.
func (l Line) encode() []byte {
	for _, text := range []*string{&l.Bucket, &l.Object, &l.Version, &l.Upload, &l.CopySource} {
		*text = (*text)[:min(len(*text), maxText)]
	}
	plain, _ := json.Marshal(l) // texts, finite numbers and a clock's time cannot fail
	return append(escapeUnprintable(plain), '\n')
}

// escapeUnprintable escapes what JSON allows, but a terminal would act on or hide.
func escapeUnprintable(plain []byte) []byte {
	if slices.Max(plain) <= '~' {
		return plain
	}
	out := make([]byte, 0, len(plain)+1)
	for _, r := range string(plain) {
		if unicode.IsPrint(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}
