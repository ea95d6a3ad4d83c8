package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// The settings of a group, under Kafka's names. They apply to members of the consumer protocol, from their next
// heartbeat. Classic members choose their own.
const (
	settingHeartbeat = "consumer.heartbeat.interval.ms"
	settingSession   = "consumer.session.timeout.ms"
)

// minHeartbeat limits the load that a setting can put on the coordinator.
const minHeartbeat = 100 * time.Millisecond

// Setting describes a setting of groups. Its value is a number of milliseconds.
type Setting struct {
	Name, Doc         string
	Default, Min, Max time.Duration
}

// Settings lists the settings of groups, sorted by name.
func (c *Coordinator) Settings() []Setting {
	l := &c.cfg.Limits
	return []Setting{
		{settingHeartbeat, "Time between two heartbeats of a member.", l.ConsumerHeartbeat, minHeartbeat, l.MaxSession},
		{settingSession, "Time without heartbeats after which a member is removed.", l.ConsumerSession, l.MinSession,
			l.MaxSession},
	}
}

// AlterSettings validates a change of a group's settings and, unless validateOnly is set, commits it. Any node can do
// that. Errors: ErrInvalidSetting, an fsm refusal, and those of Config.Propose.
func (c *Coordinator) AlterSettings(ctx context.Context, change *fsm.AlterGroupConfig, validateOnly bool) error {
	if err := fsm.Check(change); err != nil {
		return err
	}
	st := c.cfg.Machine.State()
	if err := cmp.Or(checkShareSettings(st, change), c.checkSettings(change.Result(st))); err != nil || validateOnly {
		return err
	}
	out, err := c.cfg.Propose(ctx, change)
	if err != nil {
		return err
	}
	return out.Err()
}

func (c *Coordinator) checkSettings(config map[string]string) error {
	known := c.Settings()
	for name, value := range config {
		at := slices.IndexFunc(known, func(s Setting) bool { return s.Name == name })
		if share.IsSetting(name) {
			continue
		}
		if at < 0 {
			return fmt.Errorf("%w: unknown name %q: want %s, %s, or one that begins with %q or %q", ErrInvalidSetting,
				name, settingHeartbeat, settingSession, "share.", "errors.deadletterqueue.")
		}
		if s, d := known[at], millisOr(value, -1); d < s.Min || d > s.Max {
			return fmt.Errorf("%w: %s=%.40q: want %d to %d", ErrInvalidSetting, name, value, s.Min.Milliseconds(),
				s.Max.Milliseconds())
		}
	}
	if session, heartbeat := c.cfg.Limits.consumerTimes(config); heartbeat >= session {
		return fmt.Errorf("%w: %s is %d, but must be less than %s, which is %d", ErrInvalidSetting, settingHeartbeat,
			heartbeat.Milliseconds(), settingSession, session.Milliseconds())
	}
	return nil
}

func checkShareSettings(st *fsm.State, change *fsm.AlterGroupConfig) error {
	err := share.Check(change.Result(st))
	for name := range change.Set {
		if err == nil && share.IsSetting(name) {
			err = feature.Require(share.FeatureOf(name), st.Cluster().Level, "the setting "+name)
		}
	}
	if topic := share.Parse(change.Set).LetterTopic; err == nil && topic != "" {
		_, err = queues.LetterTopic(st, topic)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidSetting, err)
	}
	return nil
}

// times returns the session timeout and the heartbeat interval of the group's members.
func (g *consumerGroup) times(v view) (session, heartbeat time.Duration) {
	config := v.state.GroupConfig(g.id)
	if g.kind == fsm.GroupShare {
		s := share.Parse(config)
		return s.Session, s.Heartbeat
	}
	return g.limits.consumerTimes(config)
}

// consumerTimes returns the session timeout and the heartbeat interval of a group with these settings.
func (l *Limits) consumerTimes(config map[string]string) (session, heartbeat time.Duration) {
	return millisOr(config[settingSession], l.ConsumerSession), millisOr(config[settingHeartbeat], l.ConsumerHeartbeat)
}

// millisOr parses a number of milliseconds. It returns fallback if value is not a number.
func millisOr(value string, fallback time.Duration) time.Duration {
	ms, err := strconv.ParseInt(value, 10, 32)
	if err != nil {
		return fallback
	}
	return time.Duration(ms) * time.Millisecond
}
