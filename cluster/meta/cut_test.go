package meta

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// cable controls the Raft connections of one box. While it is cut, new connections fail and existing ones are
// closed. While it is deaf, other nodes can't connect to the box.
type cable struct {
	cut, deaf atomic.Bool
	tries     atomic.Int64 // to make a connection
	said      atomic.Int64 // what was written to connections that it made
	mu        sync.Mutex
	conns     []net.Conn
}

// speaker is a connection whose sent data is counted by the cable.
type speaker struct {
	net.Conn
	said *atomic.Int64
}

func (s speaker) Write(b []byte) (int, error) {
	s.said.Add(1)
	return s.Conn.Write(b)
}

func (c *cable) sever() {
	c.cut.Store(true)
	c.breakAll()
}

func (c *cable) deafen() {
	c.deaf.Store(true)
	c.breakAll()
}

func (c *cable) heal() {
	c.cut.Store(false)
	c.deaf.Store(false)
}

func (c *cable) breakAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.conns = nil
}

// connect makes a connection to another box. other is nil if that box has no cable.
func (c *cable) connect(other *cable, dial func() (net.Conn, error)) (net.Conn, error) {
	c.tries.Add(1)
	broken := func() bool { return c.cut.Load() || other != nil && (other.cut.Load() || other.deaf.Load()) }
	errCut := fmt.Errorf("%w: cut", transport.ErrUnreachable)
	if broken() {
		return nil, errCut
	}
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	for _, end := range []*cable{c, other} {
		if end != nil {
			end.mu.Lock()
			end.conns = append(end.conns, conn)
			end.mu.Unlock()
		}
	}
	if broken() { // during the dial, when breakAll did not know the connection
		_ = conn.Close()
		return nil, errCut
	}
	return speaker{conn, &c.said}, nil
}

// dialVia is a RaftNetwork with another Dial.
type dialVia struct {
	RaftNetwork
	dial func(context.Context, transport.Target) (net.Conn, error)
}

func (d dialVia) Dial(ctx context.Context, to transport.Target) (net.Conn, error) {
	return d.dial(ctx, to)
}

// newCabledWorld creates three boxes whose Raft connections can be cut.
func newCabledWorld(t *testing.T, tune func(*Config)) (*world, map[vtop.NodeName]*cable) {
	w := newWorld(t, 3, "a", "b", "c")
	cables := map[vtop.NodeName]*cable{"a": {}, "b": {}, "c": {}}
	w.tune = func(cfg *Config) {
		cfg.HeartbeatTimeout = max(1500*time.Millisecond, 3*w.pace) // a busy machine must not elect by accident
		if tune != nil {
			tune(cfg)
		}
		own, dial := cables[cfg.Who.Self().Name], cfg.Raft.Dial
		cfg.Raft = dialVia{cfg.Raft, func(ctx context.Context, to transport.Target) (net.Conn, error) {
			return own.connect(cables[to.Name], func() (net.Conn, error) { return dial(ctx, to) })
		}}
	}
	return w, cables
}

// A connection that is being made when a cable is cut does not outlive the cut.
func TestCable_CutsAConnectionThatIsBeingMade(t *testing.T) {
	for name, fault := range map[string]func(own, other *cable){
		"the caller is cut":  func(own, _ *cable) { own.sever() },
		"the callee is cut":  func(_, other *cable) { other.sever() },
		"the callee is deaf": func(_, other *cable) { other.deafen() },
	} {
		own, other := &cable{}, &cable{}
		_, err := own.connect(other, func() (net.Conn, error) {
			fault(own, other)
			conn, _ := net.Pipe()
			return conn, nil
		})
		if !errors.Is(err, transport.ErrUnreachable) {
			t.Errorf("%s: got %v, want no connection", name, err)
		}
	}
}

// A voter without connections keeps trying to start elections, but its term does not increase (M6), so it becomes
// a normal follower when it is connected again. Then the end of an old connection is no evidence that the leader
// is dead, and causes no election.
func TestMeta_CutOffVoterDoesNotRaiseTheTerm(t *testing.T) {
	t.Parallel()
	w, cables := newCabledWorld(t, nil)
	w.startVoters("a", "b", "c")
	leader, victim := w.leaderAndFollower()
	term, line := leader.meta.Term(), cables[victim.name]
	line.sever()
	state := func() string { return victim.meta.Stats()["state"] }
	w.until("the victim to stand for election", func() bool { return state() == "Candidate" })
	asked := line.tries.Load()
	w.until("several rounds of it", func() bool { return line.tries.Load() > asked+4 })
	if now := victim.meta.Term(); now != term {
		t.Errorf("M6: its term went from %d to %d without anybody's vote", term, now)
	}
	line.heal()
	w.until("it is one of them again", func() bool { return state() != "Candidate" })
	if _, err := w.createTopic(victim, "after"); err != nil {
		t.Fatal(err)
	}
	if now := w.leader().meta.Term(); now != term {
		t.Errorf("M6: term %d before the cut, %d after it", term, now)
	}
}

// The leader is alive and has a majority. Only its connection to one voter breaks for a while. This voter has
// evidence that the leader is dead, and would get all votes, but must first ask the leader (M6). So it starts no
// election. It waits as long as any follower without a leader, and then asks for votes, which it does not get.
func TestMeta_BrokenConnectionCausesNoElection(t *testing.T) {
	t.Parallel()
	w, cables := newCabledWorld(t, nil)
	w.startVoters("a", "b", "c")
	for range 3 {
		leader, victim := w.leaderAndFollower()
		term := leader.meta.Term()
		state := func() string { return victim.meta.Stats()["state"] }
		cables[victim.name].deafen()
		w.until("the victim to miss its leader", func() bool { return state() != "Follower" })
		cables[victim.name].heal()
		if _, err := w.createTopic(leader, fmt.Sprint("t", randomUUID())); err != nil {
			t.Fatal(err)
		}
		w.until("it is one of them again, or leads", func() bool { return state() != "Candidate" })
		if now := w.leader(); now != leader || now.meta.Term() != term {
			t.Fatalf("M6: a broken connection cost an election: %s led in term %d, %s leads in %d", leader.name, term, now.name,
				now.meta.Term())
		}
	}
}

// No other node can connect to the Raft port of one voter, but this voter can connect to all others (M9). It may
// become the leader, which is fine. No term ever has two leaders, and proposals of every node are accepted. The
// voter sees the results of its own proposals when the others can connect again.
func TestMeta_DeafVoterMakesNoSecondLeader(t *testing.T) {
	t.Parallel()
	for name, behind := range map[string]bool{"it may win an election": false, "it lacks an entry and wins none": true} {
		t.Run(name, func(t *testing.T) { deafVoter(t, behind) })
	}
}

func deafVoter(t *testing.T, behind bool) {
	w, cables := newCabledWorld(t, nil)
	w.startVoters("a", "b", "c")
	victim := w.box("a")
	if victim == w.leader() {
		victim = w.box("b")
	}
	led := map[uint64]vtop.NodeName{}
	oneLeader := func() {
		for _, b := range w.boxes {
			if term, ok := b.meta.LeadingTerm(); ok {
				if other, ok := led[term]; ok && other != b.name {
					t.Fatalf("M9: %s and %s lead in term %d", other, b.name, term)
				}
				led[term] = b.name
			}
		}
	}
	oneLeader()
	cables[victim.name].deafen()
	topics := 3
	if behind {
		topics++
		if _, err := w.createTopic(w.leader(), "unheard"); err != nil {
			t.Fatal(err)
		}
	}
	w.until("the victim to miss its leader, or to lead", func() bool {
		oneLeader()
		return victim.meta.IsLeader() || victim.meta.Stats()["state"] == "Candidate"
	})
	asked := cables[victim.name].said.Load() // a candidate sends only vote requests
	w.until("the victim to lead, or to have asked in vain for a while", func() bool {
		oneLeader()
		return victim.meta.IsLeader() || cables[victim.name].said.Load() > asked+8
	})
	proposed := make(chan error, 1)
	go func() {
		_, err := w.createTopic(victim, "by-"+string(victim.name))
		proposed <- err
	}()
	for _, b := range w.boxes {
		if b == victim {
			continue
		}
		if _, err := w.createTopic(b, "by-"+string(b.name)); err != nil {
			t.Errorf("%s while %s is deaf: %v", b.name, victim.name, err)
		}
		oneLeader()
	}
	all := func(of func(*box) bool) func() bool {
		return func() bool {
			oneLeader()
			for _, b := range w.boxes {
				if of(b) && b.fsm.State().TopicCount() != topics {
					return false
				}
			}
			return true
		}
	}
	w.until("the others to have what the deaf one proposed", all(func(b *box) bool { return b != victim }))
	cables[victim.name].heal()
	w.until("all have all", all(func(*box) bool { return true }))
	if err := <-proposed; err != nil {
		t.Errorf("the deaf one proposed, and can be called again: %v", err)
	}
}
