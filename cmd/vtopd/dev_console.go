package main

import (
	"context"
	"fmt"
	"io"

	"github.com/vtop-log/vtop/cmd/internal/console"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
)

// startDevConsole serves the console on the port after the first node's admin port, and prints its link.
func startDevConsole(ctx context.Context, out io.Writer, nodes []*devNode) error {
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, loopbackAddr(n.admin))
	}
	server, err := console.Listen(console.Config{Fleet: fleet.New(endpoints, nil), Port: nodes[0].admin + 1, Out: out,
		AdminFlags: []string{"--endpoint=" + endpoints[0]}})
	if err != nil {
		return err
	}
	// Nothing waits for Serve: it would wait for a running drill, which can't finish once the nodes have stopped.
	go func() {
		if err := server.Serve(ctx); err != nil {
			fmt.Fprintln(out, "the console has stopped:", err)
		}
	}()
	return nil
}
