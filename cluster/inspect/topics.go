package inspect

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func listTopics(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.Topic, error) {
	state := n.State()
	out := []adminapi.Topic{}
	for t := range state.Topics() {
		out = append(out, diagnosis.DescribeTopic(state, t))
	}
	return out, nil
}

// drillTopic matches the names of the topics that drills create.
var drillTopic = regexp.MustCompile(`^vtop-drill-[a-z-]+-\d{8}-\d{6}\.\d{3}$`)

func (a *Admin) createTopic(ctx context.Context, n *cluster.Node,
	req adminapi.CreateTopicRequest) (*adminapi.TopicDetail, error) {
	if req.Ranges < 0 || req.Ranges > fsm.MaxRangesPerTopic || req.Replicas < 0 || req.Replicas > fsm.MaxReplicas {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%s with %s: the limits are %d and %d",
			phrase.Counted(req.Ranges, "range"), phrase.Counted(req.Replicas, "replica"), fsm.MaxRangesPerTopic,
			fsm.MaxReplicas)
	}
	level := uint32(n.State().Cluster().Level)
	if err := cmp.Or(topicconfig.ValidateAt(level, req.Config, n.ReplicasFor(req.Replicas)),
		defaults.CheckNewTopic(n.State().DefaultsOf(req.Name), req.Config, n.Tiering.WhyOff())); err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	// A standby selects all names. That of a drill has the time, so no source needs it.
	if _, exists := n.State().TopicByName(req.Name); !exists && !drillTopic.MatchString(req.Name) {
		if err := imports.CheckUnreserved(n.State(), req.Name); err != nil {
			return nil, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	_, err := n.CreateTopic(ctx, req.Name, int32(req.Ranges), int16(req.Replicas), req.Config)
	var few *placement.TooFewNodesError
	if errors.As(err, &few) {
		return nil, adminapi.Errorf(adminapi.CodeUnavailable, "%v", err)
	}
	if err != nil {
		return nil, lookup.Refusal(err)
	}
	p := a.diagnose(ctx, n, adminapi.LocalRequest{Topics: req.Name})
	return p.GetTopic(ctx, adminapi.TopicRequest{Topic: req.Name})
}

func deleteTopic(ctx context.Context, n *cluster.Node, req adminapi.TopicRequest) (none adminapi.None, _ error) {
	t, err := lookup.TopicNamed(n.State(), req.Topic)
	if err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if t.Hidden() { // the operator does not wait for its last backup
		_, err := n.Propose(ctx, &fsm.DropTopic{ID: t.ID, Deletion: t.Deletion.Index})
		return none, lookup.Refusal(err)
	}
	return none, lookup.Refusal(n.DeleteTopic(ctx, t.ID))
}

// checkKeys refuses a name that is not a topic setting.
func checkKeys(names []string) error {
	for _, name := range names {
		if _, ok := topicconfig.Lookup(name); !ok {
			return adminapi.Errorf(adminapi.CodeInvalid, "unknown key %q: supported keys are %s", name,
				strings.Join(topicconfig.Names(), ", "))
		}
	}
	return nil
}

// configureTopic sets and resets settings of a topic in one step.
func configureTopic(ctx context.Context, n *cluster.Node, req adminapi.ConfigureTopicRequest) (*adminapi.Topic, error) {
	state := n.State()
	t, err := lookup.TopicNamed(state, req.Topic)
	if err != nil {
		return nil, err
	}
	if err := checkKeys(req.Delete); err != nil {
		return nil, err
	}
	after := diagnosis.DescribeTopic(state, t)
	after.Config = defaults.Changed(t.Config, req.Set, req.Delete)
	level := uint32(state.Cluster().Level)
	replicas := defaults.ReplicasToCheck(t.Config, after.Config, min(after.Replicas, after.ReplicationFactor))
	err = topicconfig.ValidateAt(level, after.Config, replicas)
	if err == nil {
		err = defaults.CheckTopic(state, t, after.Config, n.Tiering.WhyOff())
	}
	if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := n.AlterTopicConfig(ctx, t.ID, req.Set, req.Delete); err != nil {
		return nil, lookup.Refusal(err)
	}
	return &after, nil
}

func listDefaults(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.Setting, error) {
	return diagnosis.DescribeSettings(defaults.OfCluster(n.State().Defaults(), n.ReplicasFor(0))), nil
}

func alterDefaults(ctx context.Context, n *cluster.Node, req adminapi.DefaultsRequest) ([]adminapi.Setting, error) {
	if err := checkKeys(req.Delete); err != nil {
		return nil, err
	}
	state, replicas := n.State(), n.ReplicasFor(0)
	err := defaults.Validate(uint32(state.Cluster().Level), state.Defaults(), req.Set, req.Delete, replicas)
	if err == nil {
		err = defaults.ValidateTiers(state, req.Set, req.Delete, n.Tiering.WhyOff())
	}
	if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	if req.DryRun {
		after := defaults.Changed(state.Defaults(), req.Set, req.Delete)
		return diagnosis.DescribeSettings(defaults.OfCluster(after, replicas)), nil
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := defaults.KeepForDeleted(ctx, state, req.Set, req.Delete, n.AlterTopicConfig); err != nil {
		return nil, lookup.Refusal(err)
	}
	if _, err := n.ChangeAccess(ctx, &fsm.AlterDefaults{Set: req.Set, Delete: req.Delete}); err != nil {
		return nil, lookup.Refusal(err)
	}
	return listDefaults(ctx, n, adminapi.None{})
}
