package adminapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// Code identifies the kind of an error. Its values are stable.
type Code string

// Error codes. statusOf maps them to HTTP status codes.
const (
	CodeInvalid     Code = "invalid"
	CodeNotFound    Code = "not_found"
	CodeExists      Code = "exists"
	CodeConflict    Code = "conflict"
	CodeNotReady    Code = "not_ready"
	CodeUnavailable Code = "unavailable"
	// CodeUnreachable is set by the client: it received no response, or a response that is not from vtopd.
	CodeUnreachable Code = "unreachable"
	// CodeCertificate is set by the client: one side rejected the other's certificate.
	CodeCertificate Code = "certificate"
	CodeTimeout     Code = "timeout"
	CodeNotAllowed  Code = "not_allowed"
	// CodeFenced: the lease moved, or the requested epoch is not the current one.
	CodeFenced Code = "fenced"
	// CodeNotCommitted: a tail was closed but a majority does not have all of it yet.
	CodeNotCommitted Code = "not_committed"
	// CodeNeverWritten: the range has no record, so there is nothing to repair from.
	CodeNeverWritten Code = "never_written"
	// CodeNoSource: no healthy replica is available to repair from.
	CodeNoSource Code = "no_source"
	CodeInternal Code = "internal"
)

var statusOf = map[Code]int{
	CodeInvalid:     http.StatusBadRequest,
	CodeNotFound:    http.StatusNotFound,
	CodeExists:      http.StatusConflict,
	CodeConflict:    http.StatusConflict,
	CodeNotReady:    http.StatusServiceUnavailable,
	CodeUnavailable: http.StatusServiceUnavailable,
	CodeUnreachable: http.StatusBadGateway,
	CodeCertificate: http.StatusForbidden,
	CodeTimeout:     http.StatusGatewayTimeout,
	CodeNotAllowed:  http.StatusForbidden,

	CodeFenced:       http.StatusConflict,
	CodeNotCommitted: http.StatusServiceUnavailable,
	CodeNeverWritten: http.StatusConflict,
	CodeNoSource:     http.StatusConflict,

	CodeInternal: http.StatusInternalServerError,
}

// Error is the body of every error response. Message describes the problem, and Hint the remedy.
type Error struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

// Errorf makes an Error without a hint.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// WithHint returns a copy that says what to do.
func (e *Error) WithHint(format string, args ...any) *Error {
	out := *e
	out.Hint = fmt.Sprintf(format, args...)
	return &out
}

// asError converts any error to an Error.
func asError(err error) *Error {
	var e *Error
	switch {
	case errors.As(err, &e):
		return e
	case errors.Is(err, context.DeadlineExceeded):
		return Errorf(CodeTimeout, "%v", err).WithHint("the outcome is unknown; look at the state, then try again")
	}
	return Errorf(CodeInternal, "%v", err)
}
