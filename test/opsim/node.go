package opsim

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/simnet"
)

const (
	nodeName    = "n1"
	nodeAddress = "10.0.0.1:9640"
)

// node is one start of a cluster's only node.
type node struct {
	*cluster.Node
	admin http.Handler
}

// startNode starts a node on a data directory, and waits until it is ready.
func startNode(dir string, backups archive.Settings, log hclog.Logger) (*node, error) {
	cfg := cluster.Config{
		Name: nodeName, DataDir: dir, Advertise: fsm.Addresses{Peer: nodeAddress, Kafka: nodeAddress}, BootstrapExpect: 1,
		DiskReserve: 1, OffsetRetention: -1, Log: log,
	}
	h, booted := host{simnet.New(0)}, time.Now().Add(-time.Hour)
	inside.Of(&cfg).SetHost(func() time.Duration { return time.Since(booted) }, h.network.Listen(h), h)
	inside.Of(&cfg).SetBackup(backups)
	started, err := cluster.Start(cfg)
	if err != nil {
		return nil, err
	}
	admin := inspect.New(nil, audit.New(log), log)
	admin.Attach(started)
	n := &node{started, admin.Handler(nil, http.NotFoundHandler(), http.NotFoundHandler())}
	if err := await("start the node", n.Ready); err != nil {
		return nil, errors.Join(err, n.stop())
	}
	return n, nil
}

func (n *node) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return n.Close(ctx)
}

// host is alone in its network, so a node never meets its clone.
type host struct{ network *simnet.Network }

// Host implements simnet.Process.
func (host) Host() string { return nodeAddress }

// Dead implements simnet.Process.
func (host) Dead() bool { return false }

// DialContext implements transport.NetDialer.
func (h host) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return h.network.Dial(ctx, h, addr)
}
