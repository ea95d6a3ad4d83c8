package dev

import (
	"context"
	"fmt"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/console"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
)

// serveConsole reports that the cluster is ready, and serves the console until ctx ends.
func (c *cluster) serveConsole(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	endpoints := c.endpoints()
	cfg := console.Config{Fleet: fleet.New(endpoints, nil), Port: c.consolePort, Out: c.Out, Label: "dev",
		Endpoint: endpoints[0], AdminFlags: []string{"--endpoint=" + strings.Join(endpoints, ",")},
		KafkaFlags: c.Client.kafkaFlags(),
		Explain:    func(err error) error { return c.Client.explain(err, c.vtopctl()) }}
	cfg.Kafka.Options = c.Client.options
	if registry := c.Client.registry; registry != nil {
		cfg.NewDecoder = func() recordview.Decoder { return registry.NewDecoder(console.RegistryPatience) }
	}
	cfg.Announce = func(link console.Link) {
		switch {
		case link.Renewed:
			fmt.Fprintln(c.Out, link)
		case c.JSON == nil:
			c.printTable()
			fmt.Fprintln(c.Out, link)
		case c.printJSON(link) != nil && c.ExitWithParent:
			stop() // the reader is gone, perhaps with a parent that ended before it could be watched
		}
	}
	server, err := console.Listen(cfg)
	if err == nil {
		err = server.Serve(ctx)
	}
	if err != nil {
		return fmt.Errorf("serve the console: %w", err)
	}
	return ctx.Err()
}
