package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// parentCommand returns a command that only groups others.
func parentCommand(name, short string, subs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short}
	cmd.AddCommand(subs...)
	return cmd
}

// showCommand returns a command without arguments that prints the response to one call.
func showCommand[Resp any](o *options, name, short string, route adminapi.Route[adminapi.None, Resp],
	draw func(io.Writer, Resp)) *cobra.Command {
	return &cobra.Command{Use: name, Short: short, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		return show(o, cmd, route, adminapi.None{}, draw)
	}}
}

// show makes a call and prints the response.
func show[Req, Resp any](o *options, cmd *cobra.Command, route adminapi.Route[Req, Resp], req Req,
	draw func(io.Writer, Resp)) error {
	return showAndCheck(o, cmd, route, req, draw, func(Resp) error { return nil })
}

// showAndCheck makes a call and prints the response. verdict then derives the exit code from the response.
func showAndCheck[Req, Resp any](o *options, cmd *cobra.Command, route adminapi.Route[Req, Resp], req Req,
	draw func(io.Writer, Resp), verdict func(Resp) error) error {
	out, err := call(o, cmd, route, req)
	if err != nil {
		return err
	}
	return errors.Join(o.print(cmd, out, func(w io.Writer) { draw(w, out) }), verdict(out))
}

// call retries a query on each endpoint until a node responds. It sends a change only once.
func call[Req, Resp any](o *options, cmd *cobra.Command, route adminapi.Route[Req, Resp], req Req) (Resp, error) {
	if route.Method == http.MethodGet {
		return ask(cmd.Context(), o, fleet.AskLong, route, req)
	}
	return once(o, cmd, route, req)
}

// once makes a call that must not be repeated. With several endpoints, it uses the first node that is ready.
func once[Req, Resp any](o *options, cmd *cobra.Command, route adminapi.Route[Req, Resp],
	req Req) (out Resp, err error) {
	c, err := o.client(cmd.Context())
	if err != nil {
		return out, err
	}
	return route.Call(cmd.Context(), c, req)
}

// abandonable makes a command end with its context, even while its output is blocked. The command must change nothing.
func abandonable(run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ended := make(chan error, 1)
		go func() { ended <- run(cmd, args) }() // it ends with the process
		select {
		case err := <-ended:
			return err
		case <-cmd.Context().Done():
			return exitf(exitInterrupted, "interrupted: the output is incomplete")
		}
	}
}

// notStarted sets the exit code for a request that failed before any work started. Code 1 is reserved for repairs
// that ran.
func notStarted(err error) error {
	if fleet.HasCode(err, adminapi.CodeNotFound, adminapi.CodeNotReady, adminapi.CodeUnavailable, adminapi.CodeTimeout) {
		return &exitError{exitUsage, err}
	}
	return err
}

// rangeArg reads TOPIC/N.
func rangeArg(arg string) (r adminapi.RangeRequest, err error) {
	slash := strings.LastIndexByte(arg, '/')
	if slash < 1 {
		return r, usagef("%q: want TOPIC/N, for example orders/0", arg)
	}
	n, err := strconv.ParseInt(arg[slash+1:], 10, 32)
	if err != nil || n < 0 {
		return r, usagef("%q: want TOPIC/N where N is a range number, for example orders/0", arg)
	}
	return adminapi.RangeRequest{Topic: arg[:slash], Range: int32(n)}, nil
}

// topicArg reads TOPIC[/N]. Topic names contain no slash.
func topicArg(arg string) (adminapi.RangeRequest, error) {
	if strings.Contains(arg, "/") {
		return rangeArg(arg)
	}
	return adminapi.RangeRequest{Topic: arg, Range: adminapi.AllRanges}, nil
}

// requireConsent is confirmByName for a command that chooses what it deletes. Without a terminal, it fails.
func requireConsent(cmd *cobra.Command, name string) error {
	if !terminal(cmd.InOrStdin()) {
		return usagef("nothing was changed: without a terminal, add --yes to confirm this")
	}
	return confirmByName(cmd, name)
}

// confirmByName asks the operator to type a name, such as that of a topic before its records are destroyed.
func confirmByName(cmd *cobra.Command, name string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "Type %s to continue: ", plain.Text(name))
	line, err := clientflags.ReadInput(cmd, func() ([]byte, error) {
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadBytes('\n') // an incomplete line won't match the name
		return line, nil
	})
	if got := input.Trim(line); err == nil && got != name {
		return usagef("%q is not %s: nothing was changed", got, name)
	}
	return err
}
