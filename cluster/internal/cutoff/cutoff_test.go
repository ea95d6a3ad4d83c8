package cutoff

import (
	"context"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// phase is what the node sees for a while.
type phase struct {
	// voters has a letter for each other voter: l has a leader, n has none, p is paused, s is silent, u has no route,
	// r refuses, and d has no DNS name. With f, this process has no file descriptor left.
	voters string
	// acks and raft say what arrives. A leader does not acknowledge the heartbeats of an unreached node.
	acks, raft bool
	// paused means that this process does not run.
	paused bool
	length time.Duration
}

// scene plays phases to a Watch, in virtual time.
type scene struct {
	Watch
	mu sync.Mutex
	phase
	lastAck, lastRaft time.Time
	slept             time.Duration
	dials, changes    int
}

func locked[T any](s *scene, read func() T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	return read()
}

func (s *scene) voter(addr string) byte {
	i, _ := strconv.Atoi(addr)
	return locked(s, func() byte { return s.voters[i] })
}

func (s *scene) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	locked(s, func() int { s.dials++; return 0 })
	failures := map[byte]error{'r': syscall.ECONNREFUSED, 'u': syscall.EHOSTUNREACH, 'f': syscall.EMFILE,
		'd': &net.DNSError{IsNotFound: true}}
	if letter := s.voter(addr); letter == 's' {
		<-ctx.Done()
		return nil, ctx.Err()
	} else if err := failures[letter]; err != nil {
		return nil, err
	}
	conn, _ := net.Pipe()
	return conn, nil
}

func (s *scene) config(others int, nonVoter, oldLevel bool) Config {
	began := time.Now()
	since := func(t *time.Time) func() time.Duration {
		return func() time.Duration { return locked(s, func() time.Duration { return time.Since(*t) }) }
	}
	return Config{
		Limit: MinLimit, SinceAck: since(&s.lastAck), SinceRaft: since(&s.lastRaft), Dialer: s, Log: hclog.NewNullLogger(),
		LeaseTime: 10 * time.Second, MayReport: func() bool { return !oldLevel },
		Clock: func() (now, slept time.Duration) {
			slept = locked(s, func() time.Duration { return s.slept })
			return time.Since(began) - slept, slept
		},
		Voters: func() (targets []transport.Target, all int) {
			for i := range others {
				targets = append(targets, transport.Target{Name: vtop.NodeName("n" + strconv.Itoa(i)), Addr: strconv.Itoa(i)})
			}
			if nonVoter {
				return targets, others
			}
			return targets, others + 1
		},
		HasLeader: func(ctx context.Context, to transport.Target) (bool, error) {
			if s.voter(to.Addr) == 'p' {
				<-ctx.Done()
			}
			return s.voter(to.Addr) == 'l', ctx.Err()
		},
	}
}

func (s *scene) play(p phase) {
	const step = 50 * time.Millisecond
	for range p.length / step {
		s.mu.Lock()
		if s.phase = p; p.acks && !s.Unreached() {
			s.lastAck = time.Now()
		}
		if p.raft {
			s.lastRaft = time.Now()
		}
		if p.paused {
			s.slept += step
		}
		s.mu.Unlock()
		time.Sleep(step)
	}
}

// The times are virtual. Each case begins with a healthy minute. After an odd number of changes, the node is cut off.
func TestWatch_Decisions(t *testing.T) {
	const soon, long = 4400 * time.Millisecond, time.Minute
	alone := func(voters string, length time.Duration) phase { return phase{voters: voters, length: length} }
	healthy := phase{voters: "ll", acks: true, raft: true, length: 1500 * time.Millisecond}
	blockedPort := func(length time.Duration) phase { return phase{voters: "ll", acks: true, length: length} }
	for _, tc := range []struct {
		name               string
		phases             []phase
		nonVoter, oldLevel bool
		changes            int
	}{
		{name: "all packets are lost", phases: []phase{alone("ss", soon)}, changes: 1},
		{name: "they stay lost", phases: []phase{alone("ss", long), alone("us", long), alone("uu", long)}, changes: 1},
		{name: "they arrive again", phases: []phase{alone("ss", long), healthy}, changes: 2},
		{name: "outgoing connections are blocked", phases: []phase{{voters: "ss", raft: true, length: soon}}, changes: 1},
		{name: "incoming connections are blocked", phases: []phase{blockedPort(soon)}, changes: 1},
		{name: "they stay blocked", phases: []phase{blockedPort(long)}, changes: 1},
		{name: "they work again", phases: []phase{blockedPort(long), healthy}, changes: 2},
		{name: "only one direction is repaired", phases: []phase{alone("ss", long), blockedPort(long)}, changes: 1},
		{name: "an older leader renews the leases", phases: []phase{blockedPort(long)}, oldLevel: true},
		{name: "and then stops", phases: []phase{blockedPort(long), alone("ll", soon)}, oldLevel: true, changes: 1},
		{name: "only the leader is out of reach", phases: []phase{alone("sl", soon)}, changes: 1},
		{name: "a minority of two", phases: []phase{alone("nsss", soon)}, changes: 1},
		{name: "a non-voter", phases: []phase{alone("ssr", soon)}, nonVoter: true, changes: 1},
		{name: "the silent voters turn out to be dead", phases: []phase{alone("ss", long), alone("rr", soon)}, changes: 2},
		{name: "one poll gets through", phases: []phase{alone("ss", long), alone("nn", time.Second), alone("ss", long)},
			changes: 1},
		{name: "a firewall rejects packets", phases: []phase{alone("rr", soon)}, changes: 1},
		{name: "a proxy forwards nothing", phases: []phase{alone("pp", soon)}, changes: 1},
		{name: "the others are dead", phases: []phase{alone("rr", long), alone("dd", long)}, changes: 2},
		{name: "one is dead and one silent", phases: []phase{alone("rs", long)}, changes: 2},
		{name: "the others stay paused", phases: []phase{alone("pp", long)}, changes: 2},

		{name: "a cluster of one", phases: []phase{alone("", long)}},
		{name: "a cluster of two", phases: []phase{alone("s", long)}},
		{name: "two halves", phases: []phase{alone("nss", long)}},
		{name: "three of five are dead", phases: []phase{alone("nrrr", long)}},
		{name: "the other of two is dead", phases: []phase{alone("r", long)}},
		{name: "elections fail", phases: []phase{alone("nn", long), alone("ll", time.Second), healthy}},
		{name: "a silent leader is replaced", phases: []phase{alone("sl", time.Second), alone("sn", 3*time.Second), healthy}},
		{name: "a slow disk delays acknowledgements", phases: []phase{{voters: "ll", raft: true, length: long}}},
		{name: "nobody can connect to the leader", phases: []phase{{voters: "sl", raft: true, length: long}}},
		{name: "this process has no files left", phases: []phase{alone("ff", long)}},
		{name: "this process was paused",
			phases: []phase{{voters: "ss", paused: true, length: long}, alone("ll", time.Second), healthy}},
		{name: "short cuts", phases: []phase{alone("ss", 2*time.Second), healthy, alone("ss", 2*time.Second), healthy}},
		{name: "Raft reconnects last", phases: []phase{alone("nn", long), blockedPort(1500 * time.Millisecond), healthy}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &scene{}
				go s.Run(t.Context(), s.config(len(tc.phases[0].voters), tc.nonVoter, tc.oldLevel), func() {
					locked(s, func() int { s.changes++; return 0 })
				})
				s.play(phase{voters: tc.phases[0].voters, acks: true, raft: true, length: long})
				if dials := locked(s, func() int { return s.dials }); dials != 0 {
					t.Errorf("a healthy node has opened %d connections", dials)
				}
				for _, p := range tc.phases {
					s.play(p)
				}
				changes := locked(s, func() int { return s.changes })
				if changes != tc.changes || (s.Reason() != "") != (changes%2 == 1) {
					t.Errorf("%d changes and the reason %q, want %d changes", changes, s.Reason(), tc.changes)
				}
			})
		})
	}
}
