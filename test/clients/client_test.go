//go:build cluster

package clients

import (
	"errors"
	"os/exec"
	"path/filepath"
	"sync"
)

// client is one row of the table.
type client struct {
	name string
	// prepare finds or downloads the program's dependencies, and sets argv and env. An error means that the client
	// cannot run.
	prepare func(c *client) error
	// madeByProducing marks a client without admin requests. Its topics are created by its first produce request.
	madeByProducing bool
	// sendsOffsetsLate marks a client that sends the offsets of a transaction only as part of its commit.
	sendsOffsetsLate bool
	// retriesCalls marks a client that retries a call and not a batch. It takes new sequence numbers for that, so
	// overlapping calls can fail, or store records twice in spite of idempotence.
	retriesCalls bool
	argv, env    []string
	version      string
	once         sync.Once
	missing      error // of prepare
}

// prepared prepares the client once, and returns an error if it can't run.
func (c *client) prepared() error {
	c.once.Do(func() { c.missing = c.prepare(c) })
	return c.missing
}

// allClients are the rows, in the order of the table.
func allClients() []*client {
	return []*client{
		{name: "kcat", prepare: kcat(nil), madeByProducing: true},
		{name: "kcat, newest librdkafka", prepare: kcat(newest), madeByProducing: true},
		{name: "confluent-kafka", prepare: python(newest, "confluent.py")},
		{name: "kafka-python", prepare: python(newest, "kafkapython.py")},
		{name: "aiokafka", prepare: python(newest, "aio.py")},
		{name: "franz-go", prepare: golang(newest, "franz"), sendsOffsetsLate: true},
		{name: "sarama", prepare: golang(newest, "sarama"), sendsOffsetsLate: true},
		{name: "kafka-go", prepare: golang(newest, "kafkago")},
		{name: "kafkajs", prepare: kafkajs, retriesCalls: true},
		{name: "Java client", prepare: java(newest)},
		{name: "Kafka console tools", prepare: console(newest)},
	}
}

func golang(r *release, program string) func(*client) error {
	return func(c *client) error {
		dir, err := r.goPrograms()
		c.argv = []string{filepath.Join(dir, program)}
		return err
	}
}

// kcat runs Debian's kcat with the librdkafka of a release, or with its own if r is nil.
func kcat(r *release) func(*client) error {
	return func(c *client) error {
		if _, err := exec.LookPath("kcat"); err != nil {
			return errors.New("kcat is not installed")
		}
		if err := golang(newest, "kcat")(c); err != nil || r == nil {
			return err
		}
		dir, err := r.librdkafka()
		c.env = []string{"VTOP_LIBRDKAFKA=" + dir}
		return err
	}
}

func python(r *release, program string) func(*client) error {
	return func(c *client) error {
		if _, err := exec.LookPath("python3"); err != nil {
			return errors.New("python3 is not installed")
		}
		packages, err := r.pythonPackages()
		c.argv, c.env = []string{"python3", programs("python", program)},
			[]string{"PYTHONPATH=" + packages, "PYTHONDONTWRITEBYTECODE=1"}
		return err
	}
}

func kafkajs(c *client) error {
	if _, err := exec.LookPath("node"); err != nil {
		return errors.New("node is not installed")
	}
	modules, err := nodeModules()
	c.argv, c.env = []string{"node", programs("node", "kafkajs.js")},
		[]string{"VTOP_NODE_MODULES=" + modules, "KAFKAJS_NO_PARTITIONER_WARNING=1"}
	return err
}

// jvm keeps the JVMs of the tests small and quick to start.
var jvm = []string{"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}

func java(r *release) func(*client) error {
	return func(c *client) error {
		jars, err := r.jars()
		if err != nil {
			return err
		}
		classes, err := r.javaProgram()
		c.argv = append(append([]string{}, jvm...), "-cp", classes+":"+filepath.Join(jars, "*"), "Program")
		return err
	}
}

func console(r *release) func(*client) error {
	return func(c *client) error {
		jars, err := r.jars()
		if err != nil {
			return err
		}
		c.env = []string{"VTOP_KAFKA_JARS=" + jars}
		return golang(newest, "console")(c)
	}
}
