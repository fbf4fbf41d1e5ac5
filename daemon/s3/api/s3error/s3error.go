// Package s3error defines the errors of S3. The metadata and the protocol both use them, so a
// refusal has the same code from the place that decides it to the client.
package s3error

import (
	"errors"
	"fmt"
)

// Code is the name of an error in S3. Clients act on it.
type Code string

// Error is a refusal that a client can understand.
type Error struct {
	Code    Code     `json:"code"`
	Message string   `json:"message"`           // names the cause
	Details []Detail `json:"details,omitempty"` // further elements of the response, such as StringToSign
}

// Detail is one further element of an error's response.
type Detail struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// New returns an error with a formatted message.
func New(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// With adds a detail to e, and returns e.
func (e *Error) With(name, value string) *Error {
	e.Details = append(e.Details, Detail{name, value})
	return e
}

func (e *Error) Error() string { return e.Message }

// CodeOf returns the code of err, or "" if it has none.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}
