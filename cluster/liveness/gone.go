package liveness

import (
	"context"
	"errors"
	"io"
	"maps"
	"syscall"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/wait"
)

const (
	// probeDialTimeout limits the wait for a probe's connection.
	probeDialTimeout = time.Second
	// probeHold is how long a probe waits for the other side to close the connection. It must be far below
	// transport.HandshakeTimeout, after which a running node does so.
	probeHold = 250 * time.Millisecond
	// probeRetry is the pause after the first probe, and probePause the pause after later ones.
	probeRetry, probePause = 20 * time.Millisecond, 100 * time.Millisecond
	// reconnectGrace is the time that a running node gets to open a new stream. It is three beat intervals, because a
	// Sender pauses for up to two between its attempts.
	reconnectGrace = 600 * time.Millisecond
)

// portState is the result of a probe.
type portState int

const (
	portUnknown portState = iota // the connection stayed open, or failed in a way that proves nothing
	portRefuses                  // no process listens
	portCloses                   // the connection was accepted and then closed, as by a proxy without a backend
)

// check reports a node to the Tracker if its process is gone. A new stream from the node overrules the probes.
func (r *Receiver) check(ctx context.Context, node vtop.NodeName, incarnation vtop.Incarnation) {
	reason := r.whyGone(ctx, node)
	r.mu.Lock()
	changed := reason != "" && r.streams[node] == nil && r.cfg.Tracker.Lost(node, incarnation, true)
	r.mu.Unlock()
	if changed {
		r.cfg.Log.Warn("node process is gone", "node", node, "reason", reason)
		r.cfg.Evidence(node)
	}
}

// whyGone probes the node's peer port, and returns the evidence that its process is gone; "" if there is none.
//
// One refused connection is enough. A closed connection is not: a running node at its connection limits closes
// connections too, and so does a proxy that restarts. It counts only if all of this is true for reconnectGrace:
//
//  1. The port closes every probe.
//  2. The node sends no beat.
//  3. Another node sends beats on an unbroken stream. Otherwise the fault may be in this node's own proxy.
func (r *Receiver) whyGone(ctx context.Context, node vtop.NodeName) string {
	addr, ok := r.cfg.Address(node)
	if !ok {
		return ""
	}
	start, streams := time.Now(), r.openStreams()
	for first, pause := true, probeRetry; ; first, pause = false, probePause {
		switch state := r.probe(ctx, addr); {
		case state == portRefuses:
			return "its peer port refuses connections"
		case state == portUnknown && first: // a process that is being killed closes its sockets one after the other
			start = time.Now()
		case state == portUnknown:
			return ""
		case time.Since(start) < reconnectGrace:
		case r.beatsRecently(node) || !r.anyStillBeats(streams):
			return ""
		default:
			return "its peer port closes every connection, and it sends no heartbeats"
		}
		if wait.Sleep(ctx, pause) != nil {
			return ""
		}
	}
}

// probe connects to a peer port and sends nothing. A running node waits for the first bytes, so the result does not
// depend on certificates, identities or versions.
func (r *Receiver) probe(ctx context.Context, addr string) portState {
	ctx, cancel := context.WithTimeout(ctx, probeDialTimeout)
	defer cancel()
	conn, err := r.cfg.Dialer.DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = conn.SetReadDeadline(time.Now().Add(probeHold)) // if the connection is broken, Read reports that
		_, err = conn.Read(make([]byte, 1))
		_ = conn.Close() // nothing was sent on it
	}
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return portRefuses
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return portCloses
	}
	return portUnknown
}

func (r *Receiver) openStreams() map[vtop.NodeName]*inbound {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.streams)
}

// anyStillBeats reports whether one of the earlier streams is still open and delivers beats.
func (r *Receiver) anyStillBeats(earlier map[vtop.NodeName]*inbound) bool {
	for node, in := range r.openStreams() {
		if earlier[node] == in && r.beatsRecently(node) {
			return true
		}
	}
	return false
}

func (r *Receiver) beatsRecently(node vtop.NodeName) bool {
	return r.cfg.Tracker.Verdict(node).SilentFor < reconnectGrace
}
