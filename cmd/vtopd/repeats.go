package main

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// repeatEvery is how often each of the messages below is logged per peer.
const repeatEvery = time.Minute

// repeating lists messages that libraries log several times per second while a peer is down, or at every start and
// stop. They would hide the line that explains the cause.
var repeating = []string{
	"failed to appendEntries to", "failed to heartbeat to", "failed to make requestVote RPC", "failed to contact",
	"failed to decode incoming command", "failed to accept connection",
}

// repeats limits those messages to one per minute and peer. It does not affect other messages.
type repeats struct {
	now  func() time.Time
	mu   sync.Mutex
	last map[string]time.Time
}

func newRepeats(now func() time.Time) *repeats {
	return &repeats{now: now, last: map[string]time.Time{}}
}

// exclude is hclog's filter: true drops the line.
func (r *repeats) exclude(_ hclog.Level, msg string, args ...any) bool {
	for _, kind := range repeating {
		if strings.HasPrefix(msg, kind) {
			return !r.due(kind + peerOf(args))
		}
	}
	return false
}

func (r *repeats) due(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	if last, ok := r.last[key]; ok && now.Sub(last) < repeatEvery {
		return false
	}
	if len(r.last) > 1000 {
		clear(r.last)
	}
	r.last[key] = now
	return true
}

// peerOf returns the peer that a Raft log line is about.
func peerOf(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		switch args[i] {
		case "peer", "target", "server-id":
			return fmt.Sprint(args[i+1])
		}
	}
	return ""
}
