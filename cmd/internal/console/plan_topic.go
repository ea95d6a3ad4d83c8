package console

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/internal/deletion"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The calls that change a topic have no dry run, so these plans use the limits and checks that the nodes use.

func (pl *planner) planCreate(ctx context.Context, form url.Values) (*plan, error) {
	r, err := rangeOf(form)
	ranges, rangesErr := number("ranges", form.Get("ranges"), 0, fsm.MaxRangesPerTopic)
	replicas, replicasErr := number("replicas", form.Get("replicas"), 0, fsm.MaxReplicas)
	config, configErr := input.Settings(linesOf(form.Get("config")))
	if err := cmp.Or(err, rangesErr, replicasErr, configErr); err != nil {
		return nil, err
	} else if err := pl.source.validate(config, int(replicas)); err != nil {
		return nil, err
	}
	if r.Topic == fsm.OffsetsTopic.Name {
		return nil, invalid("%s is an internal topic: choose another name", r.Topic)
	} else if _, err := pl.source.topicOf(form); !fleet.HasCode(err, adminapi.CodeNotFound) {
		return nil, cmp.Or(err, invalid("topic %s already exists", r.Topic))
	} else if err := pl.source.checkConflicts(ctx, config); err != nil {
		return nil, err
	}
	req := adminapi.CreateTopicRequest{Name: r.Topic, Ranges: int(ranges), Replicas: int(replicas), Config: config}
	flags := append([]string{"ranges", countFlag(ranges), "replicas", countFlag(replicas)}, settingFlags(config)...)
	table := [][]string{{"Setting", "Value"}}
	for _, name := range slices.Sorted(maps.Keys(config)) {
		table = append(table, []string{name, config[name]})
	}
	p := &plan{Table: table, Command: pl.shell.command("topic create", []string{r.Topic}, flags...),
		apply: calling(pl.source, adminapi.CreateTopic, req, link("/topic", "topic", r.Topic))}
	p.say("Topic %s is created. Ranges: %s. Replicas: %s.", r.Topic, cmp.Or(countFlag(ranges), "the cluster's default"),
		cmp.Or(countFlag(replicas), "the cluster's default"))
	p.quote(deletion.Limits(config)...)
	pl.source.warnOfNodes(p, replicas)
	return p, nil
}

func (pl *planner) planConfigure(ctx context.Context, form url.Values) (*plan, error) {
	t, err := pl.source.topicOf(form)
	set, setErr := input.Settings(linesOf(form.Get("config")))
	if err := cmp.Or(err, setErr); err != nil {
		return nil, err
	}
	req := adminapi.ConfigureTopicRequest{TopicRequest: adminapi.TopicRequest{Topic: t.Name}, Set: set,
		Delete: input.Words(form.Get("unset"))}
	preview, after := deletion.Predict(ctx, pl.source.fleet.Ready(ctx), req), defaults.Changed(t.Config, set, req.Delete)
	if err := cmp.Or(preview.Refusal, pl.source.validate(set, 0)); err != nil {
		return nil, err
	}
	p := &plan{Subject: t.ID, Table: compareSettings(t.Topic, after),
		Command: pl.shell.command("topic alter", []string{t.Name},
			append(settingFlags(set), "delete-config", strings.Join(req.Delete, ","))...),
		apply: calling(pl.source, adminapi.ConfigureTopic, req, link("/settings", "topic", t.Name))}
	if len(p.Table) == 1 {
		return nil, invalid("nothing to change: topic %s already has these settings", t.Name)
	}
	p.quote(display.Deletion(preview)...)
	if preview.Deletes() {
		p.Confirm = t.Name
	}
	return p, nil
}

func (pl *planner) planRanges(_ context.Context, form url.Values) (*plan, error) {
	t, err := pl.source.topicOf(form)
	n, numberErr := number("ranges", form.Get("ranges"), 0, fsm.MaxRangesPerTopic)
	if err := cmp.Or(err, numberErr); err != nil {
		return nil, err
	} else if int(n) <= t.Ranges {
		return nil, invalid("%s: want more than the %d that %s has", display.Counted(int64(n), "range"), t.Ranges,
			t.Name)
	}
	req := adminapi.AddRangesRequest{TopicRequest: adminapi.TopicRequest{Topic: t.Name}, Ranges: int(n)}
	p := &plan{Subject: t.ID, Confirm: t.Name,
		Command: pl.shell.command("topic alter", []string{t.Name}, "ranges", countFlag(n)),
		apply:   calling(pl.source, adminapi.AddRanges, req, link("/topic", "topic", t.Name))}
	p.say("Topic %s grows from %d to %d ranges. Ranges can't be removed again.", t.Name, t.Ranges, n)
	p.say("New records of a key may go to another range, so consumers may see them before the older ones.")
	return p, nil
}

func (pl *planner) planReplicas(_ context.Context, form url.Values) (*plan, error) {
	t, err := pl.source.topicOf(form)
	n, numberErr := number("replicas", form.Get("replicas"), 0, fsm.MaxReplicas)
	if err := cmp.Or(err, numberErr); err != nil {
		return nil, err
	} else if n == 0 {
		return nil, invalid("replicas %q: want 1 or more", form.Get("replicas"))
	} else if err := topicconfig.Validate(t.Config, int(n)); err != nil {
		return nil, err
	}
	req := adminapi.AlterTopicRequest{TopicRequest: adminapi.TopicRequest{Topic: t.Name}, ReplicationFactor: int(n)}
	p := &plan{Subject: t.ID, Command: pl.shell.command("topic alter", []string{t.Name}, "replicas", countFlag(n)),
		apply: calling(pl.source, adminapi.AlterTopic, req, link("/topic", "topic", t.Name))}
	p.say("The replication factor of %s changes from %d to %d. One replica has %s.", t.Name, t.ReplicationFactor, n,
		display.Size(display.OrUnknown(t.Usage).Bytes))
	pl.source.warnOfNodes(p, n)
	if int(n) < t.ReplicationFactor {
		p.say("Copies are deleted, so the topic survives fewer failures.")
		p.Confirm = t.Name
	}
	return p, nil
}

func (pl *planner) planDelete(ctx context.Context, form url.Values) (*plan, error) {
	t, err := pl.source.topicOf(form)
	if err != nil {
		return nil, err
	}
	key, _ := topicconfig.Lookup(vtop.DeletionProtection)
	if value, _ := (defaults.Layers{Topic: t.Config, Cluster: t.Defaults}).Value(key); value == "true" {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "topic %s is protected from deletion", t.Name).
			WithHint("change its setting %s to false first", key.Name)
	}
	p := &plan{Subject: t.ID, Confirm: t.Name, Command: pl.shell.command("topic delete", []string{t.Name}),
		apply: calling(pl.source, adminapi.DeleteTopic, adminapi.TopicRequest{Topic: t.Name}, "/topics")}
	_, prospect := display.UndoProspect(ctx, pl.source.fleet, t.Name)
	p.say("This deletes topic %s and all its records; %s.", t.Name, prospect)
	p.quote(display.LosingLetterTopic(t))
	u := display.OrUnknown(t.Usage)
	p.say("Records: %s. Size: %s. Clients now write %s and read %s.",
		display.RecordCount(u.Records, display.UpperLimit(u)), display.Size(display.TotalBytes(u)),
		display.BytesPerSecond(u.ProducedBytes), display.BytesPerSecond(u.FetchedBytes))
	if len(u.Silent) > 0 {
		p.say("These figures are incomplete: no response from %s.", strings.Join(u.Silent, ", "))
	}
	return p, nil
}

func (pl *planner) planUndelete(ctx context.Context, form url.Values) (*plan, error) {
	r, err := rangeOf(form)
	if err != nil {
		return nil, err
	}
	req := adminapi.UndeleteRequest{Topic: r.Topic, As: input.Clean(form.Get("as")), ID: input.Clean(form.Get("id"))}
	p := &plan{Command: pl.shell.command("topic undelete", []string{req.Topic}, "as", req.As, "id", req.ID),
		apply: calling(pl.source, adminapi.UndeleteTopic, req, link("/topics", "q", cmp.Or(req.As, req.Topic)))}
	req.DryRun = true
	restore, err := once(ctx, pl.source, adminapi.UndeleteTopic, req)
	if err != nil {
		return nil, err
	}
	for _, t := range restore.Topics {
		if restore.Point == nil {
			p.say("Topic %s comes back from the nodes' disks, so nothing is downloaded.", t.Name)
			continue
		}
		p.say("Topic %s comes back as it was at %s, with %s, %s (%s) and the offsets of %s.", t.Name,
			clock(restore.Point.Time), display.Counted(int64(t.Ranges), "range"), display.Counted(t.Offsets, "offset"),
			display.Size(t.Bytes), display.Counted(int64(t.Groups), "group"))
	}
	p.quote(restore.Notes...)
	p.Subject = strings.Join(restore.Notes, " ") // they change when another topic of that name is deleted
	return p, nil
}

// validate checks settings as the cluster will.
func (s *source) validate(config map[string]string, replicas int) error {
	now, err := s.status()
	if err != nil {
		return err
	}
	return topicconfig.ValidateAt(uint32(now.FeatureLevel), config, replicas)
}

// checkConflicts refuses the settings of a new topic as the cluster will. If the node does not return its defaults,
// the creation itself decides.
func (s *source) checkConflicts(ctx context.Context, config map[string]string) error {
	if len(config) == 0 {
		return nil
	}
	settings, err := once(ctx, s, adminapi.ListDefaults, adminapi.None{})
	if err != nil {
		return nil
	}
	inherited := map[string]string{}
	for _, setting := range settings {
		if setting.Source == string(defaults.FromCluster) {
			inherited[setting.Name] = setting.Value
		}
	}
	return defaults.CheckNewTopic(inherited, config, deletion.WhyNoTiering(ctx, s.fleet.Ready(ctx), config))
}

func (s *source) warnOfNodes(p *plan, replicas int64) {
	if now, err := s.status(); err == nil && replicas > int64(len(now.Nodes)) {
		p.say("Warning: the cluster has only %s, so it will refuse this.", display.Counted(int64(len(now.Nodes)), "node"))
	}
}

// compareSettings returns a table of the settings that differ once a topic has the settings config.
func compareSettings(t adminapi.Topic, config map[string]string) [][]string {
	rows := [][]string{{"Setting", "Before", "After"}}
	for _, key := range topicconfig.Listed(defaults.Changed(t.Config, config, nil)) {
		text := func(own map[string]string) string {
			value, source := defaults.Layers{Topic: own, Cluster: t.Defaults, Replicas: t.ReplicationFactor}.Value(key)
			if source != defaults.FromTopic {
				value += " (default)"
			}
			return value
		}
		if before, after := text(t.Config), text(config); before != after {
			rows = append(rows, []string{key.Name, before, after})
		}
	}
	return rows
}

// settingFlags returns the flags for command.
func settingFlags(settings map[string]string) (flags []string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		flags = append(flags, "config", name+"="+settings[name])
	}
	return flags
}

// countFlag is the value of a flag whose default is 0.
func countFlag(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}
