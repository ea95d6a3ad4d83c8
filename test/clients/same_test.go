//go:build cluster

package clients

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// server is a cluster of vtop or of Apache Kafka, with three nodes in the racks r1, r2 and r3.
type server struct {
	apache bool
	seeds  []string
	name   string // a name for topics and groups that no other test uses
	ctx    context.Context
	kgo    *kgo.Client
	admin  *kadm.Client
	login  login // for raw connections
}

// same runs a test whose expectations must hold for both vtop and Apache Kafka. It starts vtop, unless VTOP_APACHE has
// the addresses of an Apache Kafka cluster. The name of the test must begin with TestSame_.
func same(t *testing.T, test func(t *testing.T, s *server)) {
	s := &server{name: "same-" + rand.Text()[:8]}
	if seeds := os.Getenv("VTOP_APACHE"); seeds != "" {
		s.apache, s.seeds = true, strings.Split(seeds, ",")
	} else {
		racks := func(i int) []string { return []string{"--rack", fmt.Sprintf("r%d", i+1)} }
		s.seeds = harness.Start(t, harness.Options{Nodes: 3, NodeFlags: racks}).Bootstrap()
	}
	cl, err := kgo.NewClient(harness.ClientOptions(s.seeds)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	s.ctx, s.kgo, s.admin = ctx, cl, kadm.NewClient(cl)
	test(t, s)
}

// Runs all TestSame_ tests against one Apache Kafka cluster, which shows that they expect Kafka's answers.
func TestApache_Same(t *testing.T) {
	a := external.StartApache(t, 3, "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSame_", "-test.v")
	cmd.Env = append(os.Environ(), "VTOP_APACHE="+strings.Join(a.Seeds(), ","))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}
