package raftnode

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// heldMachine applies a command only once its channel is closed.
type heldMachine struct {
	raft.MockFSM
	release chan struct{}
}

func (m *heldMachine) Apply(*raft.Log) any {
	<-m.release
	return nil
}

// Committed commands wait in the queue of the state machine when Raft shuts down. Raft applies each further one only
// with a chance of a half.
func TestResult_EndsWithRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, store, snapshots := raft.DefaultConfig(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		config.LocalID, config.Logger = "n1", hclog.NewNullLogger()
		addr, network := raft.NewInmemTransport("n1")
		machine := &heldMachine{release: make(chan struct{})}
		r, err := raft.NewRaft(config, machine, store, store, snapshots, network)
		if err != nil {
			t.Fatal(err)
		}
		n := &Node{Raft: r, stopped: make(chan struct{})}
		alone := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: addr}}}
		if err := n.Result(r.BootstrapCluster(alone)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		const commands = 64
		results := make(chan error, commands)
		for range commands {
			go func() { results <- n.Result(r.Apply(nil, 0)) }()
			synctest.Wait()
		}
		shutdown := r.Shutdown()
		close(machine.release)
		if err := shutdown.Error(); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); len(results) == commands {
			t.Error("Raft has completed all futures by itself: remove the correction")
		}
		close(n.stopped)
		for range commands {
			if err := <-results; err != nil && !errors.Is(err, raft.ErrRaftShutdown) {
				t.Errorf("got %v, want success or a shutdown", err)
			}
		}
		for _, late := range []raft.Future{r.Barrier(0), r.Snapshot(), r.LeadershipTransfer(), r.RemoveServer("n1", 0, 0)} {
			if err := n.Result(late); !errors.Is(err, raft.ErrRaftShutdown) {
				t.Errorf("%T: got %v, want a shutdown", late, err)
			}
		}
	})
}
