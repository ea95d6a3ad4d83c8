package external

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// Apache is a cluster of Apache Kafka. Every node is a broker and a controller. Node 1 is in rack r1, and so on.
type Apache struct {
	t     testing.TB
	jars  string
	nodes []*apacheNode
	login []kgo.Opt
	// jvm has flags that replace those of Java.
	jvm []string
	// network, if set, has a namespace for each node, from the index first.
	network *harness.Network
	first   int
	// dirs, if set, has the directory of each node.
	dirs []string
	// formatArgs are further arguments of the storage tool, and nodeSettings returns further lines for one node.
	formatArgs   []string
	nodeSettings func(*apacheNode) []string
}

// startScriptFlags are the flags of the JVM in kafka-server-start.sh.
var startScriptFlags = []string{"-Xms1G", "-Xmx1G", "-XX:TieredStopAtLevel=4", "-XX:-UseSerialGC", "-XX:+UseG1GC",
	"-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-XX:MaxInlineLevel=15"}

type apacheNode struct {
	id                  int
	dir, kafka, control string
	process             *Process
}

// StartApache starts a cluster and waits until it is ready. It has Kafka's default settings, except for those that its
// size requires and the given lines of server.properties. The test is skipped if Java or Maven is not installed.
func StartApache(t testing.TB, nodes int, settings ...string) *Apache {
	t.Helper()
	return (&Apache{t: t}).launch(nodes, settings...)
}

// StartApacheForSpeed is StartApache with the compiler, heap and collector that kafka-server-start.sh chooses. It is
// slower to start, and faster once it is warm.
func StartApacheForSpeed(t testing.TB, nodes int, settings ...string) *Apache {
	t.Helper()
	return (&Apache{t: t, jvm: startScriptFlags}).launch(nodes, settings...)
}

// StartApacheIn is StartApache with each node in a namespace of a network, from the index first.
func StartApacheIn(t testing.TB, network *harness.Network, first, nodes int) *Apache {
	t.Helper()
	return (&Apache{t: t, network: network, first: first}).launch(nodes)
}

// StartApacheWithACLs starts one node with Kafka's StandardAuthorizer. The users log in with SASL/PLAIN, without TLS,
// and have the same password. The first one is a super user.
func StartApacheWithACLs(t testing.TB, password string, users ...string) *Apache {
	t.Helper()
	return StartApacheWithUsers(t, password, users)
}

// StartApacheWithUsers is StartApacheWithACLs with additional lines of server.properties.
func StartApacheWithUsers(t testing.TB, password string, users []string, settings ...string) *Apache {
	t.Helper()
	jaas := fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q",
		users[0], password)
	for _, user := range users {
		jaas += fmt.Sprintf(" user_%s=%q", user, password)
	}
	login := []kgo.Opt{kgo.SASL(plain.Auth{User: users[0], Pass: password}.AsMechanism())}
	return (&Apache{t: t, login: login}).launch(1, append([]string{
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name=PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config=" + jaas + ";",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS;User:" + users[0], // the controller's listener has no SASL
	}, settings...)...)
}

func (a *Apache) launch(nodes int, settings ...string) *Apache {
	t := a.t
	t.Helper()
	jars, err := KafkaJars()
	if errors.Is(err, ErrNotInstalled) {
		t.Skipf("did not run: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	a.jars = jars
	for i := range nodes {
		if i == len(a.dirs) {
			a.dirs = append(a.dirs, t.TempDir())
		}
		a.nodes = append(a.nodes, &apacheNode{id: i + 1, dir: a.dirs[i], kafka: a.freeAddr(i), control: a.freeAddr(i)})
	}
	for _, n := range a.nodes {
		if err := errors.Join(a.format(n, settings), a.start(n)); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.waitReady(); err != nil {
		t.Fatal(err)
	}
	return a
}

func (a *Apache) freeAddr(node int) string {
	if a.network == nil {
		return transporttest.FreeAddr(a.t)
	}
	return net.JoinHostPort(a.network.Host(a.first+node), transporttest.FreePort(a.t))
}

// Seeds returns the Kafka addresses of all nodes.
func (a *Apache) Seeds() []string {
	var out []string
	for _, n := range a.nodes {
		out = append(out, n.kafka)
	}
	return out
}

// PIDs returns the process ids of all nodes.
func (a *Apache) PIDs() (pids []int) {
	for _, n := range a.nodes {
		pids = append(pids, n.process.pid)
	}
	return pids
}

// Dirs returns the directories of all nodes.
func (a *Apache) Dirs() (dirs []string) {
	for _, n := range a.nodes {
		dirs = append(dirs, n.dir)
	}
	return dirs
}

// Kill kills a node. restart starts it again and waits until its replicas are in sync.
func (a *Apache) Kill(id int32) (restart func() error, err error) {
	n := a.nodes[id-1]
	return func() error { return errors.Join(a.start(n), a.waitReady()) }, n.process.Stop(syscall.SIGKILL)
}

// Restart stops a node gracefully, starts it again, and waits until its replicas are in sync.
func (a *Apache) Restart(id int32) error {
	n := a.nodes[id-1]
	if err := errors.Join(n.process.Stop(syscall.SIGTERM), a.start(n)); err != nil {
		return err
	}
	return a.waitReady()
}

// WithAdmin calls fn with an admin client and a timeout.
func (a *Apache) WithAdmin(limit time.Duration, fn func(ctx context.Context, adm *kadm.Client) error) error {
	cl, err := kgo.NewClient(append(harness.ClientOptions(a.Seeds()), a.login...)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return fn(ctx, kadm.NewClient(cl))
}

func (a *Apache) java(args ...string) *exec.Cmd {
	quiet := []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}
	return Java(filepath.Join(a.jars, "*"), slices.Concat(a.jvm, quiet, args)...)
}

func (n *apacheNode) config() string { return filepath.Join(n.dir, "server.properties") }

func (a *Apache) format(n *apacheNode, settings []string) error {
	var voters []string
	for _, m := range a.nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", m.id, m.control))
	}
	lines := []string{
		"process.roles=broker,controller", fmt.Sprintf("node.id=%d", n.id), fmt.Sprintf("broker.rack=r%d", n.id),
		"listeners=PLAINTEXT://" + n.kafka + ",CONTROLLER://" + n.control,
		"advertised.listeners=PLAINTEXT://" + n.kafka + ",CONTROLLER://" + n.control,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", "controller.listener.names=CONTROLLER",
		"controller.quorum.voters=" + strings.Join(voters, ","), "log.dirs=" + filepath.Join(n.dir, "data"),
		fmt.Sprintf("min.insync.replicas=%d", len(a.nodes)/2+1),
	}
	for _, kind := range []string{"default", "offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		lines = append(lines, fmt.Sprintf("%s.replication.factor=%d", kind, len(a.nodes)))
	}
	if a.nodeSettings != nil {
		lines = append(lines, a.nodeSettings(n)...)
	}
	if err := os.WriteFile(n.config(), []byte(strings.Join(append(lines, settings...), "\n")+"\n"), 0o600); err != nil {
		return err
	}
	out, err := a.java(append([]string{"kafka.tools.StorageTool", "format", "--cluster-id", "dnRvcC1jbGllbnRzLXRlc3Q",
		"--config", n.config()}, a.formatArgs...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("format node %d: %w: %s", n.id, err, out)
	}
	return nil
}

func (a *Apache) start(n *apacheNode) (err error) {
	cmd := a.java("kafka.Kafka", n.config())
	if a.network != nil {
		argv := append(a.network.Wrap(&harness.Node{Index: a.first + n.id - 1}), cmd.Args...)
		cmd = exec.Command(argv[0], argv[1:]...)
	}
	n.process, err = Start(a.t, cmd, filepath.Join(n.dir, "kafka.log"))
	return err
}

// waitReady waits until all brokers are up and all replicas are in sync.
func (a *Apache) waitReady() error {
	err := harness.Within(5*time.Minute, func() error { return a.WithAdmin(10*time.Second, a.inSync) })
	if err != nil {
		return fmt.Errorf("wait for Apache Kafka: %w", err)
	}
	return nil
}

func (a *Apache) inSync(ctx context.Context, adm *kadm.Client) error {
	meta, err := adm.Metadata(ctx)
	if err != nil {
		return err
	}
	if len(meta.Brokers) != len(a.nodes) {
		return fmt.Errorf("%d of %d brokers are up", len(meta.Brokers), len(a.nodes))
	}
	for _, topic := range meta.Topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
				return fmt.Errorf("%s/%d: leader %d, in sync %v of %v", topic.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
			}
		}
	}
	return nil
}
