package opsim

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	assembly "github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/kafka"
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
	stop  func() error
}

// startNode starts a node on a data directory, and waits until it is ready.
func startNode(dir string, backups archive.Settings, log hclog.Logger) (*node, error) {
	cfg := assembly.Config{Kafka: kafka.DefaultConfig(), Throwaway: true}
	cfg.Logs.Level = log.GetLevel().String()
	cfg.Config = cluster.Config{
		Name: nodeName, DataDir: dir, Advertise: fsm.Addresses{Peer: nodeAddress, Kafka: nodeAddress}, BootstrapExpect: 1,
		DiskReserve: 1, OffsetRetention: -1, Backup: backups,
	}
	h, booted := host{simnet.New(0)}, time.Now().Add(-time.Hour)
	cfg.Host = cluster.Host{Clock: func() time.Duration { return time.Since(booted) }, Listener: h.network.Listen(h),
		Dialer: h}
	out := log.StandardWriter(&hclog.StandardLoggerOptions{ForceLevel: hclog.Error})
	n, err := assembly.Start(context.Background(), cfg, out)
	if err != nil {
		return nil, err
	}
	if err := await("start the node", n.Cluster.Ready); err != nil {
		return nil, errors.Join(err, n.Stop())
	}
	return &node{n.Cluster, n.Admin, n.Stop}, nil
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
