package restore

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// addSettings decides about the users, and counts what a complete restore adds to the topics.
func (p *planner) addSettings(cmd *fsm.BeginRestore) error {
	if !cmd.Cluster {
		if now, then := p.st.Defaults(), p.point.Defaults; !maps.Equal(now, then) {
			p.notef("the cluster defaults are %s, but were %s", defaultsText(now), defaultsText(then))
		}
		return nil
	}
	pt := p.point
	p.out.Cluster = &adminapi.RestoredCluster{ACLs: len(pt.ACLs), ACLMode: pt.ACLMode.String(), Quotas: len(pt.Quotas),
		Defaults: len(pt.Defaults), MissingUsers: []string{}}
	if now := p.st.Access().Mode(); pt.ACLMode < now && feature.Enabled(feature.InitialACLMode, p.st.Cluster().Level) {
		p.notef("the ACL mode changes from %s to %s, as in the backup, so every client that can connect has full access",
			now, pt.ACLMode)
	}
	if cmd.Users = len(pt.Credentials) > 0 && !p.req.WithoutPasswords; cmd.Users {
		users, err := p.users(pt)
		p.out.Cluster.Users = len(users)
		return err
	}
	if len(pt.Users) > 0 {
		p.out.Cluster.MissingUsers = pt.Users
		p.notef("users are not restored without their passwords. Their ACLs and quotas are, so create them again: %s",
			strings.Join(pt.Users, ", "))
	}
	return nil
}

func defaultsText(settings map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		pairs = append(pairs, key+"="+settings[key])
	}
	return cmp.Or(strings.Join(pairs, ","), "none")
}

// users decrypts the users of a point.
func (s *Service) users(p *archive.Point) ([]fsm.User, error) {
	const remedy = "start every vtopd with the key of that backup, or restore with --without-passwords"
	if s.Key == nil {
		return nil, refusef("the passwords in the point are encrypted, but node %s has no --backup-key-file: %s", s.Self,
			remedy)
	}
	users, err := p.OpenUsers(s.Key)
	if err != nil {
		return nil, refusef("%w on node %s: %s", err, s.Self, remedy)
	}
	return users, nil
}

// topicSettings are those of a restored topic. The planner reports them, and the Raft leader computes them again at the
// end, because the defaults may have changed.
type topicSettings struct {
	// then was in effect in the point. own is set on the restored topic, and inherited are the defaults for it.
	then, own, inherited map[string]string
	// kept is the part of own that was a default, and that the topic would otherwise lose.
	kept map[string]string
	// droppedMinimum says that min.insync.replicas was too high for the new replication factor.
	droppedMinimum bool
}

// target is what the settings of restored topics depend on, besides their point.
type target struct {
	plan     *fsm.RestorePlan
	defaults map[string]string
	hasStore bool
}

// settingsOf returns the settings that a topic of a point gets:
//
//  1. It keeps its own, and the operator's replace them.
//  2. It keeps the old defaults that protect its records.
//  3. It loses a min.insync.replicas that its replicas can never reach.
func (c target) settingsOf(p *archive.Point, t *archive.Topic, as fsm.RestoreTopic) *topicSettings {
	inherited := c.defaults
	if c.plan.Cluster {
		inherited = defaults.Changed(p.Defaults, inherited, nil)
	}
	s := &topicSettings{then: p.SettingsOf(t), own: defaults.Changed(t.Config, c.plan.Set, nil),
		inherited: defaults.For(as.Name, inherited)}
	s.kept = defaults.ToKeep(s.then, defaults.Layers{Topic: s.own, Cluster: s.inherited}, c.hasStore)
	s.own = defaults.Changed(s.own, s.kept, nil)
	_, asked := c.plan.Set[topicconfig.MinInsyncReplicas]
	if !asked && topicconfig.Parse(s.own).MinInsyncReplicas > (defaults.Layers{Replicas: int(as.Factor)}).Majority() {
		delete(s.own, topicconfig.MinInsyncReplicas)
		s.droppedMinimum = true
	}
	return s
}

// now returns the settings in effect.
func (s *topicSettings) now() map[string]string { return defaults.Changed(s.inherited, s.own, nil) }
