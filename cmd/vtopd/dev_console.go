package main

import (
	"context"
	"fmt"
	"io"

	"github.com/vtop-log/vtop/cmd/internal/console"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
)

// serveDevConsole serves the console until ctx ends, on the port after the first node's admin port if that is free.
func serveDevConsole(ctx context.Context, out io.Writer, nodes []*devNode) error {
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, loopbackAddr(n.admin))
	}
	server, err := console.Listen(console.Config{Fleet: fleet.New(endpoints, nil), Port: nodes[0].admin + 1, Out: out,
		Label: "dev", Endpoint: endpoints[0],
		Announce: func(link console.Link) { fmt.Fprintln(out, link) }, AdminFlags: []string{"--endpoint=" + endpoints[0]}})
	if err == nil {
		err = server.Serve(ctx)
	}
	if err != nil {
		return fmt.Errorf("serve the console: %w", err)
	}
	return nil
}
