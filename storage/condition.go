package storage

import (
	"errors"
	"fmt"
)

// condition is a replica's state and the reason for it. The log's mu guards it.
type condition struct {
	state  State
	reason string
	// lostWhileOpen is true if the replica was lost after its last recovery, so that the log's end is still right.
	lostWhileOpen bool
	// unrecovered is true if the log's fields may not describe the files, because a disk error interrupted the first
	// recovery or an installation.
	unrecovered bool
	// shut is true once the store was closed or the replica deleted.
	shut bool
	// failure is the disk error that caused StateFailed. syncFailed means that the tail's file must not be synced
	// again. failures counts how often the log has failed.
	failure    error
	syncFailed bool
	failures   uint64
}

func holeReason(s *segment) string {
	return fmt.Sprintf("segment %d to %d: %s; it will be copied again if another replica has it", s.base, s.end-1,
		s.hole)
}

func lostReason(cause string) string {
	return cause + "; the replica may have lost acknowledged data and must be repaired under a new replica id"
}

// lose marks the replica as permanently lost (I10).
func (c *condition) lose(cause string) { c.state, c.reason = StateLost, lostReason(cause) }

// failed records a disk error. A lost or quarantined replica keeps its state.
func (c *condition) failed(err error) {
	var sync *syncError
	if c.failure = err; c.state != StateLost && c.state != StateQuarantined {
		c.state, c.reason = StateFailed, "the disk failed: "+err.Error()
	}
	c.syncFailed = c.syncFailed || errors.As(err, &sync)
	c.failures++
}

// foundHole records another damaged segment.
func (c *condition) foundHole(s *segment) {
	if c.state == StateHealthy || c.state == StateHoles {
		c.state, c.reason = StateHoles, holeReason(s)
	}
}

// updateHoles chooses between StateHealthy and StateHoles. It leaves other states unchanged.
func (c *condition) updateHoles(segs []*segment) {
	if c.state == StateHoles {
		c.state, c.reason = StateHealthy, ""
	}
	for _, s := range segs {
		if s.hole != "" {
			c.foundHole(s)
		}
	}
}

// recovered sets the state after recovery. lost is the reason why the replica must no longer vote, or empty. A
// replica that was marked lost while its files were being changed stays lost.
func (c *condition) recovered(segs []*segment, lost string) {
	c.failure, c.syncFailed, c.lostWhileOpen = nil, false, false
	if c.state == StateLost {
		return
	}
	c.state, c.reason = StateHealthy, ""
	if c.updateHoles(segs); lost != "" {
		c.lose(lost)
	}
}
