package raftnode

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// minTrailingLogs is the number of entries that BoundTrailing keeps however large they are.
const minTrailingLogs = 256

// Snapshot takes a snapshot, and reports whether the newest one is up to date. It logs a failure.
func (n *Node) Snapshot(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := Await(ctx, func() error { return n.Result(n.Raft.Snapshot()) })
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		n.log.Warn("failed to take a snapshot of the metadata", "error", err)
		return false
	}
	return true
}

// BoundTrailing keeps fewer entries after a snapshot if entries are large.
func (n *Node) BoundTrailing() {
	entries, bytes := n.cfg.DB.Log.Entries.Load(), n.cfg.DB.Log.Bytes.Load()
	if entries == 0 {
		return
	}
	fit := n.cfg.TrailingBytes / max(bytes/entries, 1)
	want := min(n.cfg.TrailingLogs, max(fit, minTrailingLogs))
	c := n.Raft.ReloadableConfig()
	if now := c.TrailingLogs; want > now-now/4 && want < now+now/4 {
		return
	}
	c.TrailingLogs = want
	if err := n.Raft.ReloadConfig(c); err != nil {
		n.log.Warn("failed to limit the trailing log entries", "error", err)
	}
}
