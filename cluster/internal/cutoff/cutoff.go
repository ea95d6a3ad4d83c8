// Package cutoff decides when a node sends its clients away, because the cluster may be working without it. A client
// does not look for another leader while a request is merely unanswered, but it does when its connection breaks.
//
// A node is cut off if no Raft leader acknowledges its heartbeats, and one of these has been true in every poll for two
// thirds of the limit:
//
//  1. A majority of the Raft voters is silent: their machines neither accept nor refuse a connection.
//  2. Another voter has a Raft leader, from which this node receives nothing.
//  3. No other voter answers, and this node's leases have not expired yet. The others may be dead or paused, but a
//     firewall that rejects packets and a proxy look the same. Afterwards the node no longer claims to lead, so
//     it can keep its clients.
//
// Otherwise clients have nowhere better to go, and keep getting answers: during an election, for example, no voter has
// a leader. Polls run only while acknowledgements or Raft messages are missing. The state ends when both arrive again.
//
// So a node never begins to send clients away while its leases are being renewed. If only its incoming connections are
// blocked, they would be renewed until its metadata is out of date. So it reports in its heartbeats that it is
// unreached, and package liveness on the Raft leader lets the leases move.
//
// A wrong decision costs clients a reconnection. It never changes who may write.
package cutoff

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// MinLimit is the lowest Config.Limit. A third of it must cover a few heartbeats, and the opening of a connection.
const MinLimit = 3 * time.Second

// checkEvery is the time between two looks at the acknowledgements.
const checkEvery = 200 * time.Millisecond

// Config is what a Watch needs from its node. All fields are required.
type Config struct {
	// Limit is how long the node may be without acknowledgements before it can count as cut off.
	Limit time.Duration
	// LeaseTime is the time without acknowledgements after which the leases expire.
	LeaseTime time.Duration
	// Clock returns the time without the pauses of this process, and the sum of those: see liveness.Tracker.Now.
	Clock func() (now, slept time.Duration)
	// SinceAck is the age of the last heartbeat that a Raft leader has acknowledged. SinceRaft is the age of the last Raft
	// message from a leader, and 0 on the leader.
	SinceAck, SinceRaft func() time.Duration
	// MayReport is true if heartbeats can say that the node is unreached.
	MayReport func() bool
	// Voters returns the other Raft voters whose addresses are known, and the number of all voters.
	Voters func() (others []transport.Target, all int)
	Dialer transport.NetDialer
	// HasLeader asks a voter whether it is in contact with a Raft leader. It fails if there is no answer.
	HasLeader func(context.Context, transport.Target) (bool, error)
	Log       hclog.Logger
}

// Watch has the state of one node. The zero value is a node that is connected. It is safe for concurrent use.
type Watch struct {
	reason    atomic.Pointer[string]
	unreached atomic.Bool
}

// Reason says why the node is cut off. It is empty while the node is not.
func (w *Watch) Reason() string {
	if reason := w.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// Unreached reports whether a Raft leader has kept acknowledging heartbeats although its Raft messages do not arrive.
func (w *Watch) Unreached() bool { return w.unreached.Load() }

// Run keeps the state up to date until ctx ends. It calls changed after each change of Reason from or to empty.
func (w *Watch) Run(ctx context.Context, cfg Config, changed func()) {
	j := judge{Watch: w, cfg: cfg, late: cfg.Limit / 3, changed: changed}
	j.restart()
	for wait.Sleep(ctx, wait.UntilTick(checkEvery)) == nil {
		if cfg.SinceAck() < j.late && cfg.SinceRaft() < j.late {
			j.restart()
		} else if now, _ := cfg.Clock(); now-j.polled >= j.late/2 {
			j.record(now, j.poll(ctx))
		}
		if _, slept := cfg.Clock(); slept != j.slept { // timeouts that ran during the pause prove nothing
			j.restart()
		}
		if ctx.Err() == nil {
			j.decideUnreached()
			j.decideCutOff()
		}
	}
}

// judge has the evidence. It belongs to Run.
type judge struct {
	*Watch
	cfg     Config
	changed func()
	// late is the age from which an acknowledgement or a Raft message counts as missing.
	late  time.Duration
	slept time.Duration

	// found is the result of the last poll, which began at polled. All polls from the one that began at agreeSince on
	// agree on whether it is empty. hasPolled is false before the first of them.
	found              string
	hasPolled          bool
	polled, agreeSince time.Duration
	// onlyAcksSince is since when acknowledgements have been arriving without Raft messages.
	onlyAcksSince time.Duration
}

// restart forgets the evidence.
func (j *judge) restart() {
	j.onlyAcksSince, j.slept = j.cfg.Clock()
	j.found, j.hasPolled = "", false
}

func (j *judge) record(began time.Duration, found string) {
	if !j.hasPolled || (found == "") != (j.found == "") {
		j.agreeSince = began
	}
	j.found, j.hasPolled, j.polled = found, true, began
}

func (j *judge) decideUnreached() {
	now, _ := j.cfg.Clock()
	switch {
	case j.cfg.SinceRaft() < j.late:
		j.onlyAcksSince = now
		if j.unreached.Swap(false) {
			j.cfg.Log.Info("messages of the Raft leader arrive again")
		}
	case j.cfg.SinceAck() >= j.late:
		j.onlyAcksSince = now
	case now-j.onlyAcksSince >= j.cfg.Limit-j.late && j.cfg.MayReport() && !j.unreached.Swap(true):
		j.cfg.Log.Warn("the Raft leader cannot reach this node: giving up the leases; check that other nodes can " +
			"connect to the peer port")
	}
}

func (j *judge) decideCutOff() {
	now, _ := j.cfg.Clock()
	sinceAck, settled := j.cfg.SinceAck(), j.hasPolled && now-j.agreeSince >= j.cfg.Limit-j.late
	// An unreached node has asked the leader to stop its acknowledgements, so it need not wait for the limit.
	givenUp := sinceAck >= j.cfg.Limit || sinceAck >= j.late && j.Unreached()
	// Without Raft messages, a node that may report that would be cut off again.
	back := sinceAck < j.late && (j.cfg.SinceRaft() < j.late || !j.cfg.MayReport())
	switch cutOff := j.Reason() != ""; {
	case !cutOff && givenUp && settled && j.found != "":
		j.reason.Store(new(j.found))
		j.cfg.Log.Warn("this node is cut off from the cluster: closing the connections of Kafka clients", "reason", j.found)
	case cutOff && back:
		j.reason.Store(nil)
		j.cfg.Log.Info("accepting Kafka clients again", "reason", "the Raft leader acknowledges heartbeats")
	case cutOff && settled && j.found == "":
		j.reason.Store(nil)
		j.cfg.Log.Info("accepting Kafka clients again", "reason", "no majority is known to work without this node")
	default:
		return
	}
	j.changed()
}
