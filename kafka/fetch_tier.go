package kafka

import (
	"time"

	"github.com/vtop-log/vtop"
)

// tierFetch makes the readers of tiered records yield to the producers. The cache serves many readers for one download,
// so the node paces the bytes that it sends too. After a response, the connection gets no tiered records for a while.
// Its other ranges don't wait.
type tierFetch struct {
	// bytes counts the tiered records of the last pass. room is the buffer that they may need, also if none has
	// arrived. held counts the ranges that were left out.
	bytes, room, held int
}

// admit reports whether a read is from the tier. It empties that read while the connection has to pause.
func (t *tierFetch) admit(c *conn, v *view, r vtop.Range, spec *vtop.FetchSpec) bool {
	if v.state.TieredCount() == 0 || c.server.tiers == nil {
		return false
	}
	if rg, ok := v.state.Range(r); !ok || spec.Offset >= rg.LogStart {
		return false
	}
	t.room += spec.MaxBytes
	if time.Now().Before(c.fetches.tierPauseEnd) {
		spec.MaxBytes, spec.AtLeastOne, t.held = 0, false, t.held+1
	}
	return true
}

// beforeWait returns until, or the earlier end of the pause.
func (t *tierFetch) beforeWait(c *conn, until time.Time) time.Time {
	if t.held > 0 && c.fetches.tierPauseEnd.Before(until) {
		return c.fetches.tierPauseEnd
	}
	return until
}

// watcher returns what a fetch of so many ranges waits on. If all pause, no download concerns it.
func (t *tierFetch) watcher(w *watcher, ranges int) *watcher {
	if t.held == ranges {
		return new(watcher)
	}
	return w
}

// charge begins the pause after a response.
func (t *tierFetch) charge(c *conn) {
	if t.bytes > 0 {
		c.fetches.tierPauseEnd = time.Now().Add(c.server.tiers.tierPause(t.bytes))
	}
}
