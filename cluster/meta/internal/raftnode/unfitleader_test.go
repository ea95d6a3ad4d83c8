package raftnode

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// fakeLeader stops leading when it is asked to transfer.
type fakeLeader struct{ leads, replaceable, resigned bool }

func (l *fakeLeader) IsLeader() bool           { return l.leads && !l.resigned }
func (l *fakeLeader) OthersFormMajority() bool { return l.replaceable }

func (l *fakeLeader) TransferLeadership(context.Context) error {
	l.resigned = true
	return nil
}

func TestResignIfUnreachable(t *testing.T) {
	for _, c := range []struct {
		name       string
		leader     fakeLeader
		heartbeats bool
		after      time.Duration
		want       bool
	}{
		{"a leader without heartbeats resigns", fakeLeader{leads: true, replaceable: true}, false, 12 * time.Second, true},
		{"it first waits for restarted voters", fakeLeader{leads: true, replaceable: true}, false, 9 * time.Second, false},
		{"it stays if the others need its vote", fakeLeader{leads: true}, false, time.Minute, false},
		{"a leader with heartbeats stays", fakeLeader{leads: true, replaceable: true}, true, time.Minute, false},
		{"a follower does nothing", fakeLeader{replaceable: true}, false, time.Minute, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.after)
				defer cancel()
				start := time.Now()
				ResignIfUnreachable(ctx, &c.leader, func() bool { return c.heartbeats },
					func() time.Duration { return time.Since(start) }, hclog.NewNullLogger())
				if c.leader.resigned != c.want {
					t.Errorf("resigned after %s: %t, want %t", c.after, c.leader.resigned, c.want)
				}
			})
		})
	}
}
