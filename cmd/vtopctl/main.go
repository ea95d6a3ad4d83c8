// Command vtopctl inspects and manages a vtop cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/habits"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Exit codes of vtopctl. Their comments are the table in docs/reference.md.
const (
	exitOK          = 0   // success
	exitFailed      = 1   // the operation failed, or a check did not pass
	exitUsage       = 2   // wrong usage, or no node could be reached
	exitRefused     = 3   // the request, a login or a certificate was refused, or a segment is damaged
	exitInterrupted = 130 // interrupted; an operation that has started continues in the cluster
	defaultPort     = "9642"
	defaultEndpoint = "127.0.0.1:" + defaultPort
)

// exitError is an error with an exit code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

func exitf(code int, format string, args ...any) error {
	return &exitError{code, fmt.Errorf(format, args...)}
}

func usagef(format string, args ...any) error { return exitf(exitUsage, format, args...) }

func main() {
	cli.PreventCoreDumps()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	o := new(options)
	root := newRoot(o)
	err := cli.CheckDashes(root, os.Args[1:])
	var args []string
	if err == nil {
		args, err = habits.Rewrite(root, os.Args[1:])
	}
	if err == nil {
		root.SetArgs(args)
		err = o.finish(root.ExecuteContext(ctx))
	}
	stop()
	if err != nil {
		printError(os.Stderr, err)
	}
	os.Exit(exitCode(err))
}

// exitCode maps an error to an exit code. For an error from a node, its code decides. Any other error that is not an
// exitError counts as a usage error or an unreachable endpoint.
func exitCode(err error) int {
	var marked *exitError
	var refusal *adminapi.Error
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &marked):
		return marked.code
	case errors.Is(err, clientflags.ErrInterrupted):
		return exitInterrupted
	case errors.As(err, &refusal):
		switch refusal.Code {
		case adminapi.CodeInvalid, adminapi.CodeUnreachable:
			return exitUsage
		case adminapi.CodeNotAllowed, adminapi.CodeCertificate, adminapi.CodeConflict, adminapi.CodeFenced,
			adminapi.CodeNeverWritten, adminapi.CodeNoSource:
			return exitRefused
		}
		return exitFailed
	}
	return exitUsage
}
