package console

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// changes has all that the console can change, by the name in the URL.
var changes = map[string]change{
	"create": {"Create a topic", "topics", []field{{Name: "topic", Label: "Name"},
		{Name: "ranges", Label: "Ranges", Hint: "empty for the cluster's default"},
		{Name: "replicas", Label: "Replicas", Hint: "empty for the cluster's default"},
		{Name: "config", Label: "Settings", Hint: "one on each line, such as retention.ms=7d", Lines: true},
	}, (*Server).planCreate},
	"configure": {"Change settings", "topics", []field{
		{Name: "config", Label: "Set", Hint: "one on each line, such as retention.ms=7d", Lines: true},
		{Name: "unset", Label: "Reset to the default", Hint: "names of settings"},
	}, (*Server).planConfigure},
	"ranges":   {"Add ranges", "topics", []field{{Name: "ranges", Label: "New number of ranges"}}, (*Server).planRanges},
	"replicas": {"Change replicas", "topics", []field{{Name: "replicas", Label: "Replicas"}}, (*Server).planReplicas},
	"delete":   {"Delete the topic", "topics", nil, (*Server).planDelete},
	"undelete": {"Undelete a topic", "topics", []field{{Name: "topic", Label: "Name"},
		{Name: "as", Label: "New name", Hint: "empty for the same"},
	}, (*Server).planUndelete},
	"produce": {"Write a record", "topics", []field{{Name: "key", Label: "Key", Hint: "empty for none"},
		{Name: "value", Label: "Value", Lines: true},
		{Name: "headers", Label: "Headers", Hint: "NAME=VALUE on each line", Lines: true},
		{Name: "range", Label: "Range", Hint: "empty to let the key choose"},
	}, (*Server).planProduce},
	"resend": {"Send the record again", "topics", nil, (*Server).planResend},
	"reset": {"Reset offsets", "groups", []field{{Name: "topic", Label: "Topic"},
		{Name: "range", Label: "Range", Hint: "empty for all"},
		{Name: "to", Label: "To", Hint: "earliest, latest, an offset, 2026-02-14T08:00:00Z or -1h"},
	}, (*Server).planReset},
	"drain":   {"Drain the node", "overview", nil, (*Server).planDrain},
	"undrain": {"Cancel the drain", "overview", nil, (*Server).planUndrain},
	"repair": {"Repair a replica", "leases", []field{{Name: "node", Label: "Node", Hint: "where to build the replica"},
		{Name: "replace", Label: "Replace", Hint: "node whose replica to remove; empty for none"},
	}, (*Server).planRepair},
	"drill": {"Start a drill", "drills", []field{{Name: "kind", Label: "Drill", Choices: drill.Kinds()},
		{Name: "duration", Label: "Duration", Hint: "such as 2m"},
		{Name: "interval", Label: "Time between faults", Hint: "such as 10s"},
	}, (*Server).planDrill},
	"stop-drill": {"Stop the drill", "drills", nil, (*Server).planStopDrill},
}

// linesOf returns the lines of a text area that are not blank.
func linesOf(text string) []string {
	return slices.DeleteFunc(strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n"), func(line string) bool {
		return input.Clean(line) == ""
	})
}

// settingFlags returns the flags for command.
func settingFlags(settings map[string]string) (flags []string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		flags = append(flags, "config", name+"="+settings[name])
	}
	return flags
}

// compareSettings returns a table of the settings that differ.
func compareSettings(before, after map[string]string) [][]string {
	rows := [][]string{{"Setting", "Before", "After"}}
	for _, name := range topicconfig.Names() {
		key, _ := topicconfig.Lookup(name)
		value := func(config map[string]string) string {
			if v, set := config[name]; set {
				return v
			}
			return key.Default + " (default)"
		}
		if value(before) != value(after) {
			rows = append(rows, []string{name, value(before), value(after)})
		}
	}
	return rows
}

// rangeArg returns TOPIC or TOPIC/N.
func rangeArg(r adminapi.RangeRequest) string {
	if r.Range == adminapi.AllRanges {
		return r.Topic
	}
	return display.RangeName(r.Topic, r.Range)
}

// countFlag is the value of a flag whose default is 0.
func countFlag(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// The cluster's limits for one topic, and the name that it reserves. Its calls for topics have no dry run, so the plans
// check them.
const (
	offsetsTopic = "__consumer_offsets"
	maxRanges    = 10_000
	maxReplicas  = 16
)

// validate checks settings as the cluster will.
func (s *Server) validate(config map[string]string, replicas int) error {
	now, err := s.status()
	if err != nil {
		return err
	}
	return topicconfig.ValidateAt(uint32(now.FeatureLevel), config, replicas)
}

func (s *Server) warnOfNodes(p *plan, replicas int64) {
	if now, err := s.status(); err == nil && replicas > int64(len(now.Nodes)) {
		p.say("Warning: the cluster has only %s, so it will refuse this.", display.Counted(int64(len(now.Nodes)), "node"))
	}
}

func (s *Server) planCreate(_ context.Context, form url.Values) (*plan, error) {
	r, err := rangeOf(form)
	ranges, rangesErr := number("ranges", form.Get("ranges"), 0, maxRanges)
	replicas, replicasErr := number("replicas", form.Get("replicas"), 0, maxReplicas)
	config, configErr := input.Settings(linesOf(form.Get("config")))
	if err := cmp.Or(err, rangesErr, replicasErr, configErr); err != nil {
		return nil, err
	} else if err := s.validate(config, int(replicas)); err != nil {
		return nil, err
	}
	if r.Topic == offsetsTopic {
		return nil, invalid("%s is an internal topic: choose another name", r.Topic)
	} else if _, err := s.topicOf(form); !fleet.HasCode(err, adminapi.CodeNotFound) {
		return nil, cmp.Or(err, invalid("topic %s already exists", r.Topic))
	}
	req := adminapi.CreateTopicRequest{Name: r.Topic, Ranges: int(ranges), Replicas: int(replicas), Config: config}
	flags := append([]string{"ranges", countFlag(ranges), "replicas", countFlag(replicas)}, settingFlags(config)...)
	p := &plan{Table: compareSettings(nil, config), Command: s.command("topic create", []string{r.Topic}, flags...),
		apply: calling(s, adminapi.CreateTopic, req, link("/topic", "topic", r.Topic))}
	p.say("Topic %s is created. Ranges: %s. Replicas: %s.", r.Topic, cmp.Or(countFlag(ranges), "the cluster's default"),
		cmp.Or(countFlag(replicas), "the cluster's default"))
	s.warnOfNodes(p, replicas)
	return p, nil
}

func (s *Server) planConfigure(_ context.Context, form url.Values) (*plan, error) {
	t, err := s.topicOf(form)
	set, setErr := input.Settings(linesOf(form.Get("config")))
	if err := cmp.Or(err, setErr); err != nil {
		return nil, err
	}
	req := adminapi.ConfigureTopicRequest{TopicRequest: adminapi.TopicRequest{Topic: t.Name}, Set: set,
		Delete: input.Words(form.Get("unset"))}
	for _, name := range req.Delete {
		if _, ok := topicconfig.Lookup(name); !ok {
			return nil, topicconfig.Validate(map[string]string{name: ""}, 0) // the error lists the keys
		} else if _, both := set[name]; both {
			return nil, invalid("can't both set and reset %s: choose one", name)
		}
	}
	after := map[string]string{}
	maps.Copy(after, t.Config)
	maps.DeleteFunc(after, func(name, _ string) bool { return slices.Contains(req.Delete, name) })
	maps.Copy(after, set)
	if err := s.validate(after, min(t.Replicas, t.ReplicationFactor)); err != nil {
		return nil, err
	}
	p := &plan{Subject: t.ID, Table: compareSettings(t.Config, after),
		Command: s.command("topic alter", []string{t.Name},
			append(settingFlags(set), "delete-config", strings.Join(req.Delete, ","))...),
		apply: calling(s, adminapi.ConfigureTopic, req, link("/settings", "topic", t.Name))}
	if len(p.Table) == 1 {
		return nil, invalid("nothing to change: topic %s already has these settings", t.Name)
	}
	p.say("These settings of topic %s change.", t.Name)
	if mayDelete(topicconfig.Parse(t.Config), topicconfig.Parse(after)) {
		p.say("The topic keeps less than before, so records may be deleted permanently.")
		p.Confirm = t.Name
	}
	return p, nil
}

// mayDelete reports whether new settings can remove records that the old ones keep.
func mayDelete(before, after topicconfig.Config) bool {
	// As an unsigned number, -1 (no limit) is the greatest.
	return uint64(after.RetentionTime) < uint64(before.RetentionTime) ||
		uint64(after.RetentionBytes) < uint64(before.RetentionBytes) || after.Compact && !before.Compact
}

func (s *Server) planRanges(_ context.Context, form url.Values) (*plan, error) {
	t, err := s.topicOf(form)
	n, numberErr := number("ranges", form.Get("ranges"), 0, maxRanges)
	if err := cmp.Or(err, numberErr); err != nil {
		return nil, err
	} else if int(n) <= t.Ranges {
		return nil, invalid("%d ranges: want more than the %d that %s has", n, t.Ranges, t.Name)
	}
	req := adminapi.AddRangesRequest{TopicRequest: adminapi.TopicRequest{Topic: t.Name}, Ranges: int(n)}
	p := &plan{Subject: t.ID, Confirm: t.Name, Command: s.command("topic alter", []string{t.Name}, "ranges", countFlag(n)),
		apply: calling(s, adminapi.AddRanges, req, link("/topic", "topic", t.Name))}
	p.say("Topic %s grows from %d to %d ranges. Ranges can't be removed again.", t.Name, t.Ranges, n)
	p.say("New records of a key may go to another range, so consumers may see them before the older ones.")
	return p, nil
}

func (s *Server) planReplicas(_ context.Context, form url.Values) (*plan, error) {
	t, err := s.topicOf(form)
	n, numberErr := number("replicas", form.Get("replicas"), 0, maxReplicas)
	if err := cmp.Or(err, numberErr); err != nil {
		return nil, err
	} else if n == 0 {
		return nil, invalid("replicas %q: want 1 or more", form.Get("replicas"))
	} else if err := topicconfig.Validate(t.Config, int(n)); err != nil {
		return nil, err
	}
	req := adminapi.AlterTopicRequest{TopicRequest: adminapi.TopicRequest{Topic: t.Name}, ReplicationFactor: int(n)}
	p := &plan{Subject: t.ID, Command: s.command("topic alter", []string{t.Name}, "replicas", countFlag(n)),
		apply: calling(s, adminapi.AlterTopic, req, link("/topic", "topic", t.Name))}
	p.say("The replication factor of %s changes from %d to %d. One replica has %s.", t.Name, t.ReplicationFactor, n,
		display.Size(display.OrUnknown(t.Usage).Bytes))
	s.warnOfNodes(p, n)
	if int(n) < t.ReplicationFactor {
		p.say("Copies are deleted, so the topic survives fewer failures.")
		p.Confirm = t.Name
	}
	return p, nil
}

func (s *Server) planDelete(_ context.Context, form url.Values) (*plan, error) {
	t, err := s.topicOf(form)
	if err != nil {
		return nil, err
	}
	key, _ := topicconfig.Lookup(topicconfig.DeletionProtection)
	if key.Normalize(t.Config[key.Name]) == "true" {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "topic %s is protected from deletion", t.Name).
			WithHint("change its setting %s to false first", key.Name)
	}
	backups, err := query(s, adminapi.GetBackups, adminapi.None{})
	p := &plan{Subject: t.ID, Confirm: t.Name, Command: s.command("topic delete", []string{t.Name}),
		apply: calling(s, adminapi.DeleteTopic, adminapi.TopicRequest{Topic: t.Name}, "/topics")}
	p.say("%s", display.DeletionWarning(t.Name, backups, err))
	u := display.OrUnknown(t.Usage)
	p.say("Records: %s. Size: %s. Clients now write %s and read %s.", display.RecordCount(u.Records, u.Compacted),
		display.Size(u.Bytes), display.BytesPerSecond(u.ProducedBytes), display.BytesPerSecond(u.FetchedBytes))
	return p, nil
}

func (s *Server) planReset(ctx context.Context, form url.Values) (*plan, error) {
	r, err := rangeOf(form)
	req := adminapi.ResetRequest{Group: form.Get("group"), Topic: r.Topic, Range: r.Range}
	to := withZone(form.Get("to"))
	if err := cmp.Or(err, records.ParseReset(&req, to, time.Now())); err != nil {
		return nil, err
	}
	if err := s.cfg.Fleet.RefuseTimeAsOffset(ctx, req, time.Now()); err != nil {
		return nil, err
	}
	p := &plan{Table: [][]string{{"Range", "Before", "After"}},
		Command: s.command("group offsets reset", []string{req.Group, rangeArg(r)}, "to", input.Clean(to)),
		apply:   calling(s, adminapi.ResetOffsets, req, link("/group", "group", req.Group))}
	req.DryRun = true
	resets, err := once(ctx, s, adminapi.ResetOffsets, req)
	var again, skipped int64
	for _, r := range resets {
		before := "none"
		if r.Before >= 0 {
			before, again, skipped = count(r.Before), again+max(0, r.Before-r.After), skipped+max(0, r.After-r.Before)
		}
		p.Table = append(p.Table, []string{display.RangeName(r.Topic, r.Range), before, count(r.After)})
	}
	p.say("Group %s reads %s again, and skips %s.", req.Group, display.Counted(again, "offset"), count(skipped))
	if req.To != adminapi.ToOffset {
		p.say("The offsets are looked up again when you confirm. They can be higher by then, if records were written or " +
			"deleted, or if the time is relative.")
	}
	return p, err
}

func (s *Server) planDrain(_ context.Context, form url.Values) (*plan, error) {
	node := adminapi.NodeRequest{Node: form.Get("node")}
	d, err := query(s, adminapi.GetDrain, node) // this is also the answer to --dry-run
	if err != nil {
		return nil, err
	}
	p := &plan{Table: [][]string{{"Can't move", "Reason"}}, Command: s.command("node drain", []string{d.Node}),
		apply: calling(s, adminapi.DrainNode, adminapi.DrainRequest{NodeRequest: node}, "/")}
	p.say("%s and %s are due to move off %s. It takes no leases until you cancel the drain.",
		display.Counted(int64(d.LeasesLeft), "lease"), display.Counted(int64(d.ReplicasLeft), "replica"), d.Node)
	subjects := map[string][]string{}
	for _, stuck := range d.Stuck {
		subjects[stuck.Message] = append(subjects[stuck.Message], stuck.Subject)
	}
	for _, reason := range slices.Sorted(maps.Keys(subjects)) {
		names := subjects[reason]
		if len(names) > 4 {
			names = append(names[:3:3], "and "+count(int64(len(names)-3))+" more")
		}
		p.Table = append(p.Table, []string{strings.Join(names, ", "), reason})
	}
	return p, nil
}

func (s *Server) planUndrain(_ context.Context, form url.Values) (*plan, error) {
	node := adminapi.NodeRequest{Node: form.Get("node")}
	if _, err := query(s, adminapi.GetDrain, node); err != nil {
		return nil, err
	}
	p := &plan{Command: s.command("node drain --cancel", []string{node.Node}),
		apply: calling(s, adminapi.DrainNode, adminapi.DrainRequest{NodeRequest: node, Cancel: true}, "/")}
	p.say("%s becomes active again. Completed moves are not undone.", node.Node)
	return p, nil
}

func (s *Server) planRepair(ctx context.Context, form url.Values) (*plan, error) {
	r, err := oneRangeOf(form)
	if err != nil {
		return nil, err
	}
	req := adminapi.RepairRequest{Topic: r.Topic, Range: r.Range, Destination: input.Clean(form.Get("node")),
		Replaces: input.Clean(form.Get("replace"))}
	p := &plan{Command: s.command("repair", []string{rangeArg(r)}, "node", req.Destination, "replace", req.Replaces),
		apply: calling(s, adminapi.SubmitRepairs, req, "/repairs")}
	req.DryRun = true
	jobs, err := once(ctx, s, adminapi.SubmitRepairs, req)
	for _, j := range jobs {
		if j.Outcome != adminapi.OutcomePlanned {
			return nil, invalid("%s on %s: %s: %s", j.Range, j.Destination, cmp.Or(j.Outcome, j.Step),
				cmp.Or(j.Cause, "no new repair is needed"))
		}
		p.say("%s copies %s of %s (%s) from %s, and later records from the leader.", j.Destination,
			display.Counted(int64(j.Segments), "segment"), j.Range, display.Size(j.BytesTotal),
			cmp.Or(strings.Join(j.Sources, ", "), "its peers"))
		if j.Replaces != "" {
			p.say("The replica on %s is removed.", j.Replaces)
			p.Confirm = j.Range
		}
		if j.Warning != "" {
			p.say("Warning: %s.", j.Warning)
		}
	}
	return p, err
}
