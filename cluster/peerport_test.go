package cluster

import (
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

func TestMember_RegisteredNodesOnly(t *testing.T) {
	machine := fsm.New(fsm.Options{})
	index := uint64(0)
	apply := func(cmd fsm.Command) {
		t.Helper()
		index++
		if out := machine.ApplyCommands(index, cmd)[0]; out.Err() != nil {
			t.Fatalf("%T: %v", cmd, out.Err())
		}
	}
	apply(&fsm.BootstrapCluster{ID: vtop.UUID{7}, Level: fsm.LevelMax, At: 1})
	for i, name := range []vtop.NodeName{"n1", "n2", "n3"} {
		apply(&fsm.RegisterNode{Name: name, At: 1, Identity: fsm.Identity{
			Storage: vtop.UUID{1, byte(i + 1)}, RaftID: string(name), Incarnation: 1, BootNonce: vtop.UUID{2, byte(i + 1)},
			Addresses: fsm.Addresses{Peer: string(name) + ":1"}, MaxLevel: fsm.LevelMax,
		}})
	}
	apply(&fsm.UpdateNode{Name: "n2", State: fsm.NodeDraining})
	apply(&fsm.UpdateNode{Name: "n3", State: fsm.NodeGone})
	for name, c := range map[string]struct {
		node    vtop.NodeName
		storage vtop.UUID
		want    error
	}{
		"a registered node":                          {"n1", vtop.UUID{1, 1}, nil},
		"a draining node":                            {"n2", vtop.UUID{1, 2}, nil},
		"a removed node":                             {"n3", vtop.UUID{1, 3}, transport.ErrRemoved},
		"a removed node's name with another disk":    {"n3", vtop.UUID{9}, vtop.ErrNotReady},
		"a node that never joined":                   {"n9", vtop.UUID{1, 1}, vtop.ErrNotReady},
		"a registered node's name with another disk": {"n1", vtop.UUID{9}, vtop.ErrNotReady},
	} {
		if err := member(machine.State(), transport.Self{Name: c.node, Storage: c.storage}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
