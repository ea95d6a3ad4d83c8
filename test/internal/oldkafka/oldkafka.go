// Package oldkafka runs the versions of Apache Kafka that need ZooKeeper, with jars from Maven.
package oldkafka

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

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// Version is a release of Kafka, with the version of Scala that it was built for, and one of ZooKeeper.
type Version struct{ Kafka, Scala, ZooKeeper string }

// The versions that imports are tested with.
var (
	V22 = Version{"2.2.2", "2.12", "3.5.9"} // the client of its own ZooKeeper 3.4 cannot connect on Java 14 and later
	V28 = Version{"2.8.2", "2.13", "3.5.9"}
	V36 = Version{"3.6.2", "2.13", "3.8.4"}
)

const pom = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>vtop</groupId><artifactId>old-kafka</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_%s</artifactId><version>%s</version></dependency>
    <dependency><groupId>org.apache.zookeeper</groupId><artifactId>zookeeper</artifactId><version>%s</version>
      <exclusions><exclusion><groupId>org.slf4j</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>ch.qos.logback</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
`

// Broker is a cluster of one broker and one ZooKeeper.
type Broker struct {
	// Address is that of a listener without TLS or logins.
	Address string

	t         testing.TB
	jars, dir string
	settings  []string
	process   *external.Process
}

// Start starts a broker and waits until it is ready. It has Kafka's default settings, except for those that its size
// requires and the given lines of server.properties. In these, ADDRESS stands for Broker.Address. The test is skipped
// if Java or Maven is not installed.
func Start(t testing.TB, v Version, settings ...string) *Broker {
	t.Helper()
	jars, err := external.Jars(fmt.Appendf(nil, pom, v.Scala, v.Kafka, v.ZooKeeper))
	if errors.Is(err, external.ErrNotInstalled) {
		t.Skipf("did not run: %v", err)
	}
	b := &Broker{Address: transporttest.FreeAddr(t), t: t, jars: jars, dir: t.TempDir()}
	b.must(err)
	zookeeper := transporttest.FreeAddr(t)
	host, port, err := net.SplitHostPort(zookeeper)
	b.must(err)
	b.run("zookeeper", "org.apache.zookeeper.server.ZooKeeperServerMain", "clientPortAddress="+host, "clientPort="+port,
		"dataDir="+filepath.Join(b.dir, "zookeeper"), "tickTime=2000", "admin.enableServer=false")
	b.settings = []string{"broker.id=1", "listeners=PLAINTEXT://ADDRESS", "log.dirs=" + filepath.Join(b.dir, "data"),
		"zookeeper.connect=" + zookeeper, "zookeeper.connection.timeout.ms=60000", "zookeeper.session.timeout.ms=18000",
		"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=3", "transaction.state.log.min.isr=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.num.partitions=3"}
	b.Start(settings...)
	return b
}

// Start starts a broker that was stopped. The lines are added to its settings.
func (b *Broker) Start(settings ...string) {
	b.t.Helper()
	b.settings = append(b.settings, settings...)
	b.process = b.run("kafka", "kafka.Kafka", b.settings...)
	client, err := kgo.NewClient(harness.ClientOptions([]string{b.Address})...)
	b.must(err)
	defer client.Close()
	harness.Eventually(b.t, 2*time.Minute, "Apache Kafka", func() error { return ready(kadm.NewClient(client)) })
}

// Stop stops the broker gracefully. ZooKeeper keeps running.
func (b *Broker) Stop() { b.must(b.process.Stop(syscall.SIGTERM)) }

// Log returns the output of the broker so far.
func (b *Broker) Log() string { return b.process.Log() }

// PartitionDir returns the directory with the segments of a partition.
func (b *Broker) PartitionDir(topic string, index int32) string {
	return filepath.Join(b.dir, "data", fmt.Sprint(topic, "-", index))
}

// Java returns the command for a class of this version of Kafka, such as one of its tools.
func (b *Broker) Java(class string, args ...string) *exec.Cmd {
	flags := []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-Dorg.slf4j.simpleLogger.log.kafka.log.LogCleaner=info", class}
	return external.Java(filepath.Join(b.jars, "*"), slices.Concat(flags, args)...)
}

func (b *Broker) run(name, class string, settings ...string) *external.Process {
	b.t.Helper()
	file, text := filepath.Join(b.dir, name+".properties"), strings.Join(settings, "\n")+"\n"
	b.must(os.WriteFile(file, []byte(strings.ReplaceAll(text, "ADDRESS", b.Address)), 0o600))
	process, err := external.Start(b.t, b.Java(class, file), filepath.Join(b.dir, name+".log"))
	b.must(err)
	return process
}

func ready(admin *kadm.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	meta, err := admin.Metadata(ctx)
	if err == nil && (len(meta.Brokers) == 0 || meta.Controller < 0) {
		err = errors.New("it has no controller yet")
	}
	return err
}

func (b *Broker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}
