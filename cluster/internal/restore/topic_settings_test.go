package restore

import (
	"cmp"
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
)

func settings(text string) map[string]string {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	return values
}

func TestSettingsOf(t *testing.T) {
	const tiers = "remote.storage.enable=true local.retention.ms=5"
	for name, c := range map[string]struct {
		then, now, own, set, want string // then and now are defaults
		from, as                  string
		whole, noStore            bool
		factor                    int32
	}{
		"equal defaults":           {then: "retention.ms=5", now: "retention.ms=5"},
		"a shorter default":        {then: "retention.ms=-1", now: "retention.ms=5", want: "retention.ms=-1"},
		"the built-in one":         {then: "retention.ms=-1", want: "retention.ms=-1"},
		"a new limit of size":      {now: "retention.bytes=5", want: "retention.bytes=-1"},
		"a longer default applies": {then: "retention.ms=5", now: "retention.ms=-1"},
		"the operator decides":     {then: "retention.ms=-1", set: "retention.ms=5", want: "retention.ms=5"},
		"it was compacted":         {then: "cleanup.policy=compact", now: "retention.ms=5", want: "cleanup.policy=compact"},
		"it would be compacted": {now: "cleanup.policy=compact retention.ms=5",
			want: "cleanup.policy=delete retention.ms=604800000"},
		"compaction would hurry": {then: "min.compaction.lag.ms=9", now: "delete.retention.ms=5",
			own: "cleanup.policy=compact", want: "cleanup.policy=compact min.compaction.lag.ms=9 delete.retention.ms=86400000"},
		"tiering would end":   {then: tiers, want: tiers},
		"but needs a store":   {then: tiers, noStore: true},
		"the tier is dropped": {now: "remote.log.delete.on.disable=true", want: "remote.log.delete.on.disable=false"},
		"it cannot be tiered": {own: "cleanup.policy=compact", now: "remote.storage.enable=true",
			want: "cleanup.policy=compact remote.storage.enable=false"},
		"the defaults come back too":  {then: "retention.ms=-1", whole: true},
		"unless one is set meanwhile": {then: "retention.ms=-1", now: "retention.ms=5", whole: true, want: "retention.ms=-1"},
		"the audit trail had none": {then: "retention.bytes=5", from: "vtop.audit", as: "vtop.audit.old", whole: true,
			want: "retention.bytes=-1"},
		"one replica":  {own: "min.insync.replicas=2", factor: 1},
		"two replicas": {own: "min.insync.replicas=2", factor: 2, want: "min.insync.replicas=2"},
	} {
		here := target{&fsm.RestorePlan{Cluster: c.whole, Set: settings(c.set)}, settings(c.now), !c.noStore}
		got := here.settingsOf(&archive.Point{Defaults: settings(c.then)},
			&archive.Topic{Name: c.from, Config: settings(c.own)}, fsm.RestoreTopic{Name: c.as, Factor: cmp.Or(c.factor, 3)})
		if !maps.Equal(got.own, settings(c.want)) {
			t.Errorf("%s: got %v, want %s", name, got.own, c.want)
		}
	}
}

func TestKeepForAll_NeedsEqualSettings(t *testing.T) {
	cmd, kept := new(fsm.BeginRestore), settings("retention.ms=-1")
	if err := keepForAll(cmd, []map[string]string{kept, kept}, new(fsm.Node)); err != nil || !maps.Equal(cmd.Set, kept) {
		t.Errorf("the command sets %v: %v", cmd.Set, err)
	}
	if err := keepForAll(cmd, []map[string]string{{}, kept}, new(fsm.Node)); !errors.Is(err, ErrRefused) {
		t.Errorf("got %v, want a refusal", err)
	}
}
