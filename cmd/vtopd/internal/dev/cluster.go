// Package dev runs the local cluster of vtopd dev: one process for each node, and the console.
package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop/internal/base/freeport"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/node"
)

const maxNodes = 9

// Config describes a local cluster. Errors name its fields by the flags of vtopd dev.
type Config struct {
	Nodes int
	// PortBase is the Kafka port of the first node. With 0, all ports are free ones.
	PortBase int
	// DataDir is the parent of the nodes' directories. An Ephemeral cluster uses a temporary directory instead.
	DataDir   string
	Ephemeral bool
	// ExitWithParent stops the cluster when the parent of this process ends.
	ExitWithParent bool
	// Store replaces the directory for backups that the nodes share.
	Store string
	// NodeArgs are further flags for every node.
	NodeArgs []string
	Client   *Client
	// Out receives the messages for people. JSON, if set, receives one line when the cluster is ready.
	Out, JSON io.Writer
}

// Validate checks the numbers, and that they fit the data that exists.
func (c Config) Validate() error {
	if c.Nodes < 1 || c.Nodes > maxNodes {
		return fmt.Errorf("%w: --nodes %d: want 1 to %d", node.ErrUsage, c.Nodes, maxNodes)
	}
	if highest := highestPortBase(c.Nodes); c.PortBase < 0 || c.PortBase > highest {
		return fmt.Errorf("%w: --port-base %d: want 1 to %d, or 0 for free ports", node.ErrUsage, c.PortBase, highest)
	}
	// Fewer nodes than the cluster was bootstrapped with may not be a majority, and would wait silently for the others.
	for existing := maxNodes; existing > c.Nodes && !c.Ephemeral; existing-- {
		if _, err := os.Stat(filepath.Join(c.DataDir, nodeName(existing), "store")); err == nil {
			return fmt.Errorf("%w: --nodes %d, but %s has the data of %s: use --nodes %d, or another --data-dir",
				node.ErrUsage, c.Nodes, c.DataDir, phrase.Counted(existing, "node"), existing)
		}
	}
	return nil
}

// SampleArgs returns the arguments of the first node of a valid Config, for a check before anything starts. Defaults
// replace free ports and a temporary directory.
func (c Config) SampleArgs() []string {
	sample := cluster{Config: c, nodes: membersAt(cmp.Or(c.PortBase, DefaultPortBase), c.Nodes)}
	sample.dir, _ = filepath.Abs(c.DataDir) // Run reports the error
	return sample.argsOf(sample.nodes[0])
}

func nodeName(number int) string { return "n" + strconv.Itoa(number) }

// cluster is one run of a Config.
type cluster struct {
	Config
	// exe is this program, and dir the absolute form of DataDir.
	exe, dir    string
	nodes       []*member
	consolePort int
	// janitor is nil unless the cluster is ephemeral.
	janitor *janitor
	ready   atomic.Bool
}

// Run runs a cluster until ctx ends. When it returns, all nodes have exited and an ephemeral directory is deleted.
func Run(ctx context.Context, cfg Config) (err error) {
	if err := cfg.Validate(); err != nil {
		return err
	}
	if cfg.ExitWithParent {
		var stop func()
		if ctx, stop, err = untilParentEnds(ctx); err != nil {
			return err
		}
		defer stop()
	}
	c := &cluster{Config: cfg}
	if c.exe, err = os.Executable(); err != nil {
		return fmt.Errorf("own executable: %w", err)
	}
	var reserved freeport.Ports
	defer reserved.Release()
	if err := c.choosePorts(&reserved); err != nil {
		return err
	}
	if c.Ephemeral {
		if c.janitor, err = startJanitor(c.exe); err != nil {
			return fmt.Errorf("create a temporary directory: %w", err)
		}
		defer func() { err = errors.Join(err, c.janitor.finish()) }()
		c.DataDir = c.janitor.dir
	}
	if c.dir, err = filepath.Abs(c.DataDir); err != nil {
		return err
	}
	if c.Store == "" {
		if err := os.MkdirAll(c.store(), 0o750); err != nil {
			return fmt.Errorf("create the directory for backups: %w", err)
		}
	}
	return c.run(ctx)
}

// store is where all nodes keep their backups.
func (c *cluster) store() string { return cmp.Or(c.Store, filepath.Join(c.dir, "backups")) }

func (c *cluster) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	// The nodes outlive the console, which needs them to finish a drill.
	running, stopNodes := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error {
		<-ctx.Done()
		fmt.Fprintln(c.Out, "stopping")
		return nil
	})
	for _, n := range c.nodes {
		group.Go(func() error {
			if err := c.supervise(running, n); running.Err() == nil {
				return err
			}
			return nil // it must not hide the error that has stopped the nodes
		})
	}
	group.Go(func() error {
		defer stopNodes()
		c.printStart()
		if err := c.awaitReady(ctx); err != nil {
			return err
		}
		c.ready.Store(true)
		defer c.publish(ctx)()
		return c.serveConsole(ctx)
	})
	err := group.Wait()
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(c.Out, "stopped")
		return nil
	}
	return err
}
