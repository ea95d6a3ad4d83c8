package meta

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
)

// onceWritten calls then when a text is written for the first time. The writer waits for it.
type onceWritten struct {
	text string
	then func()
	once sync.Once
}

func (w *onceWritten) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(w.text)) {
		w.once.Do(w.then)
	}
	return len(b), nil
}

// whenClosed returns a channel that is closed when the layer is. No node may connect to it.
func whenClosed(l RaftNetwork) <-chan struct{} {
	closed := make(chan struct{})
	go func() {
		_, _, _ = l.Accept()
		close(closed)
	}()
	return closed
}

// A node may be stopped while it starts Raft and gossip. Nothing may continue after Close has returned: Raft would
// use a closed database, and gossip would announce that this node is alive.
func TestClose_WhileItStarts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "a")
	w.join, w.gossip = nil, true
	starting := make(chan struct{})
	w.tune = func(cfg *Config) {
		closed := whenClosed(cfg.Raft)
		cfg.Log = hclog.New(&hclog.LoggerOptions{Level: hclog.Info,
			Output: &onceWritten{text: "initial configuration", then: func() {
				close(starting)
				select {
				case <-closed: // Close has found no server to stop yet
				case <-time.After(time.Second): // Close waits for this
				}
			}}})
	}
	b := w.box("a")
	b.start()
	<-starting
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := b.meta.Close(ctx); err != nil {
		t.Errorf("close: %v", err)
	}
	if s := b.meta.server.Load(); s == nil || s.Raft.State() != raft.Shutdown {
		t.Errorf("Raft still runs after Close: %+v", s)
	}
	if udp, err := net.ListenPacket("udp", b.gossip); err != nil {
		t.Errorf("gossip still runs after Close: %v", err)
	} else {
		_ = udp.Close()
	}
}

// If the node is stopped just before that, neither is started, and Close does not wait for it.
func TestClose_BeforeItStarts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "a")
	w.join, w.gossip = nil, true
	before := make(chan struct{})
	w.tune = func(cfg *Config) {
		closed := whenClosed(cfg.Raft)
		write := cfg.SetCluster
		cfg.SetCluster = func(id vtop.ClusterID) error {
			close(before)
			<-closed // Close has stopped everything
			return write(id)
		}
	}
	b := w.box("a")
	b.start()
	<-before
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := b.meta.Close(ctx); err != nil {
		t.Errorf("close: %v", err)
	}
	if s := b.meta.server.Load(); s != nil {
		t.Error("Raft was started after Close")
	}
}
