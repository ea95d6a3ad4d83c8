//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const tieringOn = "remote.storage.enable=true "

// ctlWith runs vtopctl with a --config for each setting.
func ctlWith(t *testing.T, n *harness.Node, command, settings string, code int, want string) {
	t.Helper()
	args := strings.Fields(command)
	for setting := range strings.FieldsSeq(settings) {
		args = append(args, "--config", setting)
	}
	if out, errOut, got := n.Ctl(args...); got != code || !strings.Contains(out+errOut, want) {
		t.Errorf("%s: exit %d: %s%s\nwant exit %d and %q", args, got, out, errOut, code, want)
	}
}

// refusedEverywhere tries settings for a new topic and for the topic "plain", in every way.
func refusedEverywhere(t *testing.T, c *harness.Cluster, settings, reason string) {
	t.Helper()
	n, adm, ctx := c.Nodes[0], admin(t, c), t.Context()
	values, config := map[string]string{}, map[string]*string{}
	var ops []kadm.AlterConfig
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		values[name], config[name], ops = value, &value, append(ops, kadm.AlterConfig{Name: name, Value: &value})
	}
	created := func(r kadm.CreateTopicResponses, err error) error { return errors.Join(err, r["new"].Err) }
	altered := func(r kadm.AlterConfigsResponses, err error) error {
		if err != nil {
			return err
		}
		return r[0].Err
	}
	for way, err := range map[string]error{
		"CreateTopics":                      created(adm.CreateTopics(ctx, 1, 1, config, "new")),
		"validated CreateTopics":            created(adm.ValidateCreateTopics(ctx, 1, 1, config, "new")),
		"IncrementalAlterConfigs":           altered(adm.AlterTopicConfigs(ctx, ops, "plain")),
		"validated IncrementalAlterConfigs": altered(adm.ValidateAlterTopicConfigs(ctx, ops, "plain")),
		"AlterConfigs":                      altered(adm.AlterTopicConfigsState(ctx, ops, "plain")),
		"validated AlterConfigs":            altered(adm.ValidateAlterTopicConfigsState(ctx, ops, "plain")),
	} {
		if !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("%s with %s: got %v, want INVALID_CONFIG", way, settings, err)
		}
	}
	client := adminapi.NewClient(n.Admin, nil)
	req := adminapi.ConfigureTopicRequest{TopicRequest: adminapi.TopicRequest{Topic: "plain"}, Set: values}
	if _, err := adminapi.ConfigureTopic.Call(ctx, client, req); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("the admin API with %s: got %v, want %q", settings, err, reason)
	}
	for _, command := range []string{"topic create new", "topic alter plain --yes", "topic alter plain --dry-run",
		"defaults alter --yes"} {
		ctlWith(t, n, command, settings, 2, reason)
	}
}

func TestTopicSettings_Conflicts(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	n := c.Nodes[0]
	createTopic(t, c, "plain", 1, 1)
	for settings, reason := range map[string]string{
		"local.retention.ms=7200000 retention.ms=3600000":   "exceeds retention.ms",
		"local.retention.bytes=-1 retention.bytes=5000000":  "exceeds retention.bytes",
		"cleanup.policy=compact":                            "compacted",
		"remote.log.copy.disable=true local.retention.ms=5": "has no effect",
		"remote.copy.lag.ms=6 local.retention.ms=5":         "remove the lag",
	} {
		refusedEverywhere(t, c, tieringOn+settings, reason)
	}
	ctlWith(t, n, "topic create tiered", tieringOn+"local.retention.ms=2h", 0, "created")
	ctlWith(t, n, "topic alter tiered --yes", "retention.ms=1h", 2, "exceeds retention.ms")
	ctlWith(t, n, "defaults alter --yes", "retention.ms=1h", 2, "topic tiered")
	ctlWith(t, n, "defaults alter --yes", tieringOn+"local.retention.ms=1d", 0, "")
	ctlWith(t, n, "topic create short", "retention.ms=1h", 2, "exceeds retention.ms")
	ctlWith(t, n, "topic create changelog", "cleanup.policy=compact retention.ms=1h", 0, "created")
}

// A backup is restored into a cluster without a store.
func TestTopicSettings_StoredConflictsStay(t *testing.T) {
	store := t.TempDir()
	old := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", store}})
	ctlWith(t, old.Nodes[0], "topic create tiered", tieringOn+"local.retention.ms=2h", 0, "created")
	old.MustCtl("backup", "now")
	old.Nodes[0].Kill()

	c := harness.Start(t, harness.Options{Nodes: 1})
	n := c.Nodes[0]
	out, said, code := n.Ctl("restore", "--from", store, "--config", "retention.ms=1h")
	if code != 3 || !strings.Contains(said, "exceeds retention.ms") {
		t.Errorf("a restore with a new conflict: exit %d: %s%s", code, out, said)
	}
	c.MustCtl("restore", "--from", store)
	createTopic(t, c, "plain", 1, 1)
	refusedEverywhere(t, c, tieringOn, "has no store")
	n.Kill()
	n.Start()
	c.WaitReady()
	c.Eventually(time.Minute, "the status names the topic", func() error {
		if out, _, _ := n.Ctl("status"); !strings.Contains(out, "tiering of tiered cannot work") {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
	ctlWith(t, n, "topic alter tiered", "segment.ms=1h", 0, "remote.storage.enable=true")
	ctlWith(t, n, "defaults alter --yes", "segment.ms=2h", 0, "")
	ctlWith(t, n, "topic alter tiered", "remote.storage.enable=false", 0, "remote.storage.enable=false")
}

// An import cannot refuse the retention of its source, so the local limit yields.
func TestTopicSettings_AnImportLowersTheLocalLimit(t *testing.T) {
	source := harness.Start(t, harness.Options{Nodes: 1})
	ctlWith(t, source.Nodes[0], "topic create short", "retention.ms=1h", 0, "created")
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	ctlWith(t, c.Nodes[0], "defaults alter --yes", tieringOn+"local.retention.ms=1d", 0, "")
	c.MustCtl("import", "start", "old", "--wait", "--from", source.Nodes[0].Kafka, "--topics", "short")
	ctlPrints(t, c.Nodes[0], `"local.retention.ms": "3600000"`, "topic", "describe", "short", "-o", "json")
}
