package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// advisedError replaces the hint of an error, and can add what is wrong with the cluster.
type advisedError struct {
	error
	cause, hint string
}

func (e *advisedError) Unwrap() error { return e.error }

func withHint(err error, hint string) error {
	out := &advisedError{error: err, hint: hint}
	if inner, ok := errors.AsType[*advisedError](err); ok {
		out.cause = inner.cause
	}
	return out
}

// hintOf returns the next step for an error, or "".
func hintOf(err error) string {
	if advised, ok := errors.AsType[*advisedError](err); ok {
		return advised.hint
	} else if refusal, ok := errors.AsType[*adminapi.Error](err); ok {
		return refusal.Hint
	}
	return ""
}

// plainWords replaces the errors of package context, which nodes send as text too.
var plainWords = strings.NewReplacer(context.DeadlineExceeded.Error(), "no response in time",
	context.Canceled.Error(), "interrupted")

// printError prints the error of a command.
func printError(w io.Writer, err error) {
	fmt.Fprintln(w, "vtopctl:", plain.Lines(plainWords.Replace(err.Error())))
	if advised, ok := errors.AsType[*advisedError](err); ok && advised.cause != "" {
		fmt.Fprintln(w, "likely cause:", plain.Line(advised.cause))
	}
	if hint := hintOf(err); hint != "" {
		fmt.Fprintln(w, "hint:", plain.Line(hint))
	}
}
