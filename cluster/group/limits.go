package group

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// Limits are the limits for clients (I13). The names in parentheses are Kafka's.
type Limits struct {
	// MaxMembers is the maximum number of members of a group (group.max.size), at most fsm.MaxGroupMembers.
	MaxMembers int
	// MaxGroupBytes limits the total size of the subscriptions and assignments of a group. Equal lists of topics
	// count once.
	MaxGroupBytes int
	// MinSession and MaxSession limit the session timeouts of the classic protocol (group.min.session.timeout.ms
	// …). A session may be shorter than the lease time: the coordinator then answers the member only if the
	// quorum has answered the coordinator within the session timeout.
	MinSession, MaxSession time.Duration
	// MaxRebalance limits the time that members have to join again.
	MaxRebalance time.Duration
	// InitialDelay is how long the first rebalance of an empty group waits for more members
	// (group.initial.rebalance.delay.ms). It starts again when members join.
	InitialDelay time.Duration
	// NewMemberTimeout limits the wait of a member that joined without an id.
	NewMemberTimeout time.Duration

	// ConsumerSession and ConsumerHeartbeat are the session timeout and the heartbeat interval of the consumer
	// protocol (group.consumer.session.timeout.ms, group.consumer.heartbeat.interval.ms). The session must not be
	// shorter than the lease time. The settings of a group override both.
	ConsumerSession, ConsumerHeartbeat time.Duration
}

// DefaultLimits returns Kafka's defaults, except for a shorter initial delay.
func DefaultLimits() Limits {
	return Limits{
		MaxMembers:       fsm.MaxGroupMembers,
		MaxGroupBytes:    3 << 20,
		MinSession:       6 * time.Second,
		MaxSession:       30 * time.Minute,
		MaxRebalance:     time.Hour,
		InitialDelay:     500 * time.Millisecond,
		NewMemberTimeout: 5 * time.Minute,

		ConsumerSession:   45 * time.Second,
		ConsumerHeartbeat: 5 * time.Second,
	}
}

// Validate checks the limits.
func (l *Limits) Validate() error {
	switch {
	case l.MaxMembers < 1 || l.MaxMembers > fsm.MaxGroupMembers:
		return fmt.Errorf("group limits: MaxMembers %d: want 1 to %d", l.MaxMembers, fsm.MaxGroupMembers)
	case l.MaxGroupBytes < 1<<10 || l.MaxGroupBytes > 3<<20:
		return fmt.Errorf("group limits: MaxGroupBytes %d: want 1 KiB to 3 MiB, so that a complete group fits into "+
			"one command", l.MaxGroupBytes)
	case l.MinSession <= 0 || l.MaxSession < l.MinSession || l.MaxSession > 24*time.Hour:
		return fmt.Errorf("group limits: sessions of %s to %s: want MinSession above 0, MaxSession "+
			"not below it and at most 24h", l.MinSession, l.MaxSession)
	case l.MaxRebalance <= 0 || l.MaxRebalance > 24*time.Hour || l.InitialDelay < 0 || l.InitialDelay > time.Minute ||
		l.NewMemberTimeout <= 0:
		return fmt.Errorf("group limits: MaxRebalance %s, InitialDelay %s, NewMemberTimeout %s: want up to 24h, up to 1m, "+
			"and more than 0",
			l.MaxRebalance, l.InitialDelay, l.NewMemberTimeout)
	case l.ConsumerHeartbeat <= 0 || l.ConsumerSession < 2*l.ConsumerHeartbeat:
		return fmt.Errorf("group limits: ConsumerSession %s, ConsumerHeartbeat %s: want at least two heartbeats per session",
			l.ConsumerSession, l.ConsumerHeartbeat)
	}
	return nil
}

// CheckLease checks that the lease time is not longer than the session timeout of the consumer protocol. A
// coordinator that was replaced may not notice this and keep answering for up to the lease time. Its successor
// removes members after a session timeout.
func (l *Limits) CheckLease(lease time.Duration) error {
	if lease > l.ConsumerSession {
		return fmt.Errorf("lease time %s: want at most %s, the session timeout of consumer groups; otherwise a coordinator "+
			"that lost its connection could accept heartbeats of members that its successor has removed",
			lease, l.ConsumerSession)
	}
	return nil
}
