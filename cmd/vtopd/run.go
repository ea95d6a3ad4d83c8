package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/node"
)

// run runs a node until ctx ends or the node fails. It adds all that concerns the process.
func run(ctx context.Context, c config) error {
	log, flush := c.Logs.Open(os.Stderr)
	defer flush()
	if runtime.GOOS != "linux" {
		log.Warn("this system is supported only for development: run production nodes on Linux", "system", runtime.GOOS)
	}
	raiseTimerSlack(log)
	fitProcessLimits(&c, log)
	if c.allowDrills {
		c.Drills = newDrills(c.supervised, log)
	}
	c.Version, c.OnDiskStall, c.OnFault = cli.Version(), exitOnDiskStall, exitOnFault
	n, err := node.Start(ctx, c.Config, os.Stderr)
	switch {
	case errors.Is(err, node.ErrInterrupted):
		return nil
	case errors.Is(err, errUsage):
		return c.sources.explain(err)
	case err != nil:
		return err
	}
	select {
	case <-ctx.Done():
	case <-n.Failed():
	}
	return n.Stop()
}

// exitOnDiskStall ends a process whose disk hangs. The node has begun to close its connections.
func exitOnDiskStall(time.Duration) {
	time.Sleep(300 * time.Millisecond) // the kernel closes any remaining connections
	os.Exit(exitDiskStall)
}

// exitOnFault ends the process if this version can't apply a command that the cluster has committed.
func exitOnFault(fault *fsm.Fault) {
	fmt.Fprintln(os.Stderr, "vtopd:", fault)
	os.Exit(exitUsage)
}
