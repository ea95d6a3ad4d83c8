//go:build cluster

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/external"
)

// kafkaTools runs Kafka's command-line tools against a server.
type kafkaTools struct {
	*cell
	jars string
	dir  string
	ids  []int32 // of the nodes
	// config is the file with the settings to log in.
	config   string
	jvmFlags []string
}

// The Java classes that the scripts of Kafka's distribution start.
const (
	topicsTool     = "org.apache.kafka.tools.TopicCommand"
	configsTool    = "org.apache.kafka.tools.ConfigCommand"
	aclsTool       = "org.apache.kafka.tools.AclCommand"
	groupsTool     = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
	offsetsTool    = "org.apache.kafka.tools.GetOffsetShell"
	reassignTool   = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"
	electionTool   = "org.apache.kafka.tools.LeaderElectionCommand"
	logDirsTool    = "org.apache.kafka.tools.LogDirsCommand"
	quorumTool     = "org.apache.kafka.tools.MetadataQuorumCommand"
	deleteTool     = "org.apache.kafka.tools.DeleteRecordsCommand"
	versionsTool   = "org.apache.kafka.tools.BrokerApiVersionsCommand"
	clusterTool    = "org.apache.kafka.tools.ClusterTool"
	featuresTool   = "org.apache.kafka.tools.FeatureCommand"
	allGroupsTool  = "org.apache.kafka.tools.GroupsCommand"
	txnTool        = "org.apache.kafka.tools.TransactionsCommand"
	verifyProducer = "org.apache.kafka.tools.VerifiableProducer"
	verifyConsumer = "org.apache.kafka.tools.VerifiableConsumer"
	perfProducer   = "org.apache.kafka.tools.ProducerPerformance"
	perfConsumer   = "org.apache.kafka.tools.ConsumerPerformance"
)

// run runs a tool for at most two minutes, and returns its standard output.
func (k *kafkaTools) run(class string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	argv := slices.Concat(jvm[1:], k.jvmFlags, []string{"-cp", filepath.Join(k.jars, "*"), class})
	if class == clusterTool {
		argv, args = append(argv, args[0]), args[1:]
	}
	argv = append(argv, "--bootstrap-server", strings.Join(k.target.seeds(), ","), "--command-config", k.config)
	cmd := exec.CommandContext(ctx, jvm[0], append(argv, args...)...)
	var out, said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &said
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%w: %s %s", err, tail(out.String()), tail(said.String()))
	}
	if strings.Contains(said.String(), "] ERROR ") || strings.Contains(said.String(), "Exception in thread") {
		return out.String(), fmt.Errorf("the tool logged an error: %s", tail(said.String()))
	}
	return out.String(), nil
}

func tail(s string) string {
	s = strings.TrimSpace(s)
	return s[max(0, len(s)-400):]
}

// want runs a tool and checks that its output matches all regular expressions in patterns.
func (k *kafkaTools) want(patterns []string, class string, args ...string) error {
	out, err := k.run(class, args...)
	if err != nil {
		return err
	}
	for _, p := range patterns {
		if !regexp.MustCompile("(?m)" + p).MatchString(out) {
			return fmt.Errorf("no match for %q in: %s", p, tail(out))
		}
	}
	return nil
}

// file writes JSON for a tool.
func (k *kafkaTools) file(v any) (string, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp(k.dir, "*.json")
	if err != nil {
		return "", err
	}
	_, err = f.Write(b)
	return f.Name(), errors.Join(err, f.Close())
}

type toolCheck struct {
	name string
	run  func(k *kafkaTools) error
}

// Kafka's own command-line tools, against three vtopd processes. Each check makes its own topic.
func TestTools_Vtop(t *testing.T) {
	jars, err := external.KafkaJars()
	if err != nil {
		t.Skipf("did not run: %v", err)
	}
	toolMatrix(t, "vtop-tools", jars, startSecure(t, 3, toolFlags(t)...))
}

func toolMatrix(t *testing.T, name, jars string, tg target) {
	res := newResults(name)
	desired := regexp.MustCompile("(?i)" + os.Getenv("VTOP_FEATURES"))
	for i, check := range allTools() {
		if !desired.MatchString(check.name) {
			continue
		}
		t.Run(check.name, func(t *testing.T) {
			topic, out := fmt.Sprintf("tool-%03d", i), result{Client: "Kafka tools", Feature: check.name, Outcome: ok}
			if err := tryTool(t, check, jars, tg, topic); err != nil {
				t.Error(err)
				out.Outcome, out.Detail = failed, err.Error()
			}
			res.add(out)
		})
	}
	if err := res.keep(os.Getenv("VTOP_FEATURES") == ""); err != nil {
		t.Error(err)
	}
}

func tryTool(t *testing.T, check toolCheck, jars string, tg target, topic string) error {
	k := &kafkaTools{cell: &cell{t: t, target: tg, topic: topic}, jars: jars, dir: t.TempDir()}
	k.config = loginTo(tg, adminUser).javaConfig(t)
	cl, err := k.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	k.kgo, k.admin = cl, kadm.NewClient(cl)
	brokers, err := k.admin.ListBrokers(context.Background())
	if err != nil {
		return err
	}
	k.ids = brokers.NodeIDs()
	return check.run(k)
}
