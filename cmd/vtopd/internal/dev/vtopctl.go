package dev

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/internal/base/freeport"
)

// This file has how vtopctl finds this cluster.

func (c *cluster) endpoints() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, freeport.Addr(n.admin))
	}
	return addrs
}

// publish lets vtopctl find the other nodes when the first one is down, even if it has never seen this cluster. Free
// ports are for tests, which get all addresses as JSON.
func (c *cluster) publish(ctx context.Context) (withdraw func()) {
	endpoints := c.endpoints()
	if c.PortBase == 0 {
		return func() {}
	}
	id, _ := fleet.New(endpoints, nil).ClusterID(ctx) // without an id, nothing is stored
	fleet.Remember(endpoints[0], fleet.Known{ClusterID: id, Nodes: endpoints, Dev: true})
	return func() { fleet.Forget(endpoints[0]) }
}

// vtopctl returns the command that reaches this cluster. A profile or a variable may aim the plain one elsewhere.
func (c *cluster) vtopctl() string {
	current, _ := profiles.UserDir().Current()
	elsewhere := current + os.Getenv("VTOPCTL_PROFILE") + os.Getenv("VTOPCTL_ENDPOINT") + os.Getenv("VTOP_ENDPOINT")
	if c.PortBase == DefaultPortBase && elsewhere == "" {
		return vtopctlCommand(os.Args[0])
	}
	return vtopctlCommand(os.Args[0]) + " --endpoint " + strings.Join(c.endpoints(), ",")
}

// vtopctlCommand returns how the user runs vtopctl, given how they have run vtopd: installed, from an unpacked archive,
// or from a checkout.
func vtopctlCommand(vtopd string) string {
	dir, _ := filepath.Split(vtopd)
	for _, path := range []string{"vtopctl", dir + "vtopctl"} {
		if _, err := exec.LookPath(path); err == nil {
			return display.ShellWord(path)
		}
	}
	return "go run ./cmd/vtopctl"
}
