package meta

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func exampleBootstrap() *bootstrap {
	return &bootstrap{Cluster: vtop.UUID{9}.String(), Coordinator: "a", Members: []member{
		{Name: "a", Storage: vtop.UUID{1}.String(), ServerID: "a/1", Peer: "x:1"},
		{Name: "b", Storage: vtop.UUID{2}.String(), ServerID: "b/1", Peer: "x:2"},
	}}
}

func FuzzClusterState(f *testing.F) {
	raw, _ := json.Marshal(clusterState{Version: 1, Pledge: exampleBootstrap(), Cluster: exampleBootstrap().Cluster,
		Founder: true, Generation: 1})
	f.Add(raw)
	f.Add([]byte(`{"version":1}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		st, err := decodeClusterState(b)
		if err != nil {
			return
		}
		again, err := json.Marshal(st)
		if err != nil {
			t.Fatal(err)
		}
		if st2, err := decodeClusterState(again); err != nil || !reflect.DeepEqual(st, st2) {
			t.Fatalf("%s decodes to %+v, then %+v (%v)", b, st, st2, err)
		}
	})
}

func FuzzPledgeRequest(f *testing.F) {
	b := exampleBootstrap()
	p := b.pb()
	raw, _ := proto.Marshal(&peerpb.PledgeRequest{ClusterId: p.GetClusterId(), Coordinator: p.GetMembers()[0],
		Members: p.GetMembers()})
	f.Add(raw)
	f.Fuzz(func(t *testing.T, raw []byte) {
		var req peerpb.PledgeRequest
		if proto.Unmarshal(raw, &req) != nil {
			return
		}
		got, err := bootstrapFrom(req.GetClusterId(), req.GetCoordinator().GetName(), req.GetMembers())
		if err == nil && got.validate() != nil {
			t.Fatalf("took %+v: %v", got, got.validate())
		}
	})
}

func TestBootstrap_Validate(t *testing.T) {
	for what, spoil := range map[string]func(*bootstrap){
		"no members":          func(b *bootstrap) { b.Members = nil },
		"unknown coordinator": func(b *bootstrap) { b.Coordinator = "z" },
		"two with one name":   func(b *bootstrap) { b.Members[1].Name = "a" },
		"no server id":        func(b *bootstrap) { b.Members[1].ServerID = "" },
		"too many":            func(b *bootstrap) { b.Members = make([]member, maxMembers+1) },
		"no cluster id":       func(b *bootstrap) { b.Cluster = "x" },
	} {
		b := exampleBootstrap()
		if spoil(b); b.validate() == nil {
			t.Errorf("%s: accepted", what)
		}
	}
}

// A node gives only one pledge. After a restart it still has the pledge that it gave.
func TestClusterStore_OnePledge(t *testing.T) {
	fs := vfs.NewCrashFS(1)
	s, err := openClusterStore(fs, "/m")
	if err != nil {
		t.Fatal(err)
	}
	b := exampleBootstrap()
	self := b.Members[1]
	if _, err := s.pledge(b, self); err != nil {
		t.Fatal(err)
	}
	fs = fs.CrashClone(rand.New(rand.NewPCG(1, 1)), vfs.KeepNone())
	if s, err = openClusterStore(fs, "/m"); err != nil || s.get().Pledge == nil {
		t.Fatalf("pledge lost in a power cut: %v", err)
	}
	other := exampleBootstrap()
	other.Cluster, other.Coordinator = vtop.UUID{8}.String(), "b"
	if _, err := s.pledge(other, self); err == nil {
		t.Fatal("pledged to two coordinators")
	}
	if _, err := s.join(other.Cluster, 1, other, self); err == nil {
		t.Fatal("joined another cluster under a pledge")
	}
	wiped := self
	wiped.Storage = vtop.UUID{77}.String()
	if _, err := s.pledge(b, wiped); err == nil {
		t.Fatal("pledged for a disk that is not there")
	}
	if _, err := s.join(b.Cluster, 1, nil, self); err != nil || !s.get().Founder {
		t.Fatalf("founder did not become one: %v", err)
	}
	if _, err := s.join(other.Cluster, 1, other, self); err == nil {
		t.Fatal("changed its cluster")
	}
}

func TestBook_LastAnswerWins(t *testing.T) {
	fs := vfs.NewCrashFS(1)
	_ = fs.MkdirAll("/m")
	b, err := openKnownPeers(fs, "/m")
	if err != nil {
		t.Fatal(err)
	}
	at := func(addr string, inc vtop.Incarnation, server string) peer {
		return peer{Name: "a", Storage: "s", ServerID: server, Incarnation: inc, Addresses: fsm.Addresses{Peer: addr}}
	}
	b.learn(at("x:1", 2, "a/1"))
	b.learn(at("x:2", 3, "a/1"))
	if p, _ := b.byServer("a/1"); p.Addresses.Peer != "x:2" {
		t.Fatalf("a is at %v", p)
	}
	// Case: the same disk with a new raft server replaces the old.
	b.learn(at("x:2", 4, "a/2"))
	if _, ok := b.byServer("a/1"); ok || len(b.list()) != 1 {
		t.Fatalf("kept %v", b.list())
	}
	if err := b.save(); err != nil {
		t.Fatal(err)
	}
	if b, err = openKnownPeers(fs, "/m"); err != nil || len(b.list()) != 1 {
		t.Fatalf("after a restart: %v %v", b.list(), err)
	}
}

func TestConfig_Complete(t *testing.T) {
	c := Config{Join: []string{"h1", "h2:77", " h1:9640 ", ""}}
	if err := c.completeJoin(); err != nil || strings.Join(c.Join, " ") != "h1:9640 h2:77" {
		t.Fatalf("join %v %v", c.Join, err)
	}
	for key, ok := range map[string]bool{"": true, "MTIzNDU2Nzg5MDEyMzQ1Ng==": true, "MTIz": false, "%": false} {
		c := Config{GossipKey: key}
		if err := c.completeKey(); (err == nil) != ok {
			t.Errorf("key %q: %v", key, err)
		}
	}
}

// A node that lost store/ but kept raft/ counts its starts from 1 again. Its next restart must not look like a
// rollback.
func TestBook_NewDataDirectoryDoesNotInheritStarts(t *testing.T) {
	b := &knownPeers{peers: map[string]peer{}}
	p := peer{Name: "n1", ServerID: "n1/a", Storage: "old", Registered: 5, RaftIndex: 9}
	p.Addresses.Peer = "n1:9640"
	b.registered(p)
	p.Storage, p.Registered, p.RaftIndex = "new", 1, 0
	b.registered(p)
	if got, _ := b.byServer("n1/a"); got.Registered != 1 || got.RaftIndex != 9 {
		t.Errorf("start %d and Raft index %d, want 1 and 9", got.Registered, got.RaftIndex)
	}
}
