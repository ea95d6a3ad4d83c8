//go:build cluster

package bench

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// peer is one side of the comparison.
type peer struct {
	name string
	// create makes a topic with three replicas.
	create func(ranges int32) *stream
	// jvm, if set, adds up the time for which the peer has been warmed.
	jvm *time.Duration
	// vtop is set for a build of vtop, and bin is the directory of its programs, or empty for this build.
	vtop *harness.Cluster
	bin  string
}

// stream is a topic of a peer.
type stream struct {
	// name and seeds are set if the peer speaks Kafka's protocol.
	name  string
	seeds []string
	// pids and dirs are the processes and directories of the servers.
	pids []int
	dirs []string
	// lag is how long the servers may still work on a write after they have acknowledged it.
	lag time.Duration
	// connect returns a producer. A bulk producer fills large batches, and any other sends each record immediately.
	connect func(bulk bool) producer
	// read, if set, consumes from the start until ctx ends. It may call got concurrently.
	read   func(ctx context.Context, got func(bytes int))
	remove func()
}

// producer sends records. done is called for each once a majority has it.
type producer struct {
	send         func(value []byte, done func())
	flush, close func()
}

var peerStarters = map[string]func(s *peerSet) *peer{
	"vtop":         func(s *peerSet) *peer { return s.startVtop("") },
	"release":      func(s *peerSet) *peer { return s.startVtop(release.Latest().Binaries(s.b)) },
	"baseline":     func(s *peerSet) *peer { return s.startVtop(os.Getenv("VTOP_BASELINE")) },
	"kafka":        func(s *peerSet) *peer { return s.startKafka(nil) },
	"kafka-sync":   func(s *peerSet) *peer { return s.startKafka(map[string]*string{"flush.messages": new("1")}) },
	"nats":         func(s *peerSet) *peer { return startNATS(s.b, false) },
	"nats-sync":    func(s *peerSet) *peer { return startNATS(s.b, true) },
	"relay":        func(s *peerSet) *peer { return barePeer(s.b, relayPrefix, "leader") },
	"relay-append": func(s *peerSet) *peer { return barePeer(s.b, relayAppendPrefix, "leader") },
	"quorum":       func(s *peerSet) *peer { return barePeer(s.b, "", bareKafkaLeader) },
}

// peerSet starts each peer when a row first needs it.
type peerSet struct {
	b       *testing.B
	wanted  []string
	running map[string]*peer
	// Both ways of running Kafka use one cluster, because they differ in a topic's setting.
	apache *external.Apache
	warmed time.Duration
}

// get returns those of the named peers that were selected.
func (s *peerSet) get(names []string) (peers []*peer) {
	for _, name := range names {
		if slices.Contains(s.wanted, name) && (name != "baseline" || os.Getenv("VTOP_BASELINE") != "") {
			peers = append(peers, s.start(name))
		}
	}
	return peers
}

func (s *peerSet) start(name string) *peer {
	if s.running == nil {
		s.running = map[string]*peer{}
	}
	if s.running[name] == nil {
		s.running[name] = peerStarters[name](s)
		s.running[name].name = name
	}
	return s.running[name]
}

// startVtop gives topics small segments, so that a turn includes the cost of sealing them.
func (s *peerSet) startVtop(bin string) *peer {
	c := harness.Start(s.b, harness.Options{Nodes: 3, Bin: bin})
	return &peer{vtop: c, bin: bin, create: func(ranges int32) *stream {
		t := kafkaTopic(s.b, c.Bootstrap(), ranges, map[string]*string{"segment.bytes": new(fmt.Sprint(32 << 20))})
		for _, n := range c.Nodes {
			t.pids, t.dirs = append(t.pids, n.PID()), append(t.dirs, n.Dir)
		}
		t.lag = 1200 * time.Millisecond
		return t
	}}
}

// startKafka makes Kafka delete files immediately. By default it would do so in the turn of another peer.
func (s *peerSet) startKafka(settings map[string]*string) *peer {
	if s.apache == nil {
		s.apache = external.StartApacheForSpeed(s.b, 3, "log.segment.delete.delay.ms=0")
	}
	return &peer{jvm: &s.warmed, create: func(ranges int32) *stream {
		t := kafkaTopic(s.b, s.apache.Seeds(), ranges, settings)
		t.pids, t.dirs = s.apache.Processes()
		return t
	}}
}

// barePeer has new processes for each topic. Nothing can be read from them.
func barePeer(b *testing.B, prefix, leader string) *peer {
	return &peer{create: func(int32) *stream {
		t := startTrio(b, prefix, leader)
		s := &stream{remove: t.stop, connect: func(bulk bool) producer {
			return kafkaProducer(b, []string{t.addr}, bareTopic, bulk)
		}}
		for _, cmd := range t.commands {
			s.pids = append(s.pids, cmd.Process.Pid)
		}
		return s
	}}
}

func kafkaTopic(b *testing.B, seeds []string, ranges int32, settings map[string]*string) *stream {
	name := fmt.Sprint("peers-", time.Now().UnixNano())
	makeTopicWith(b, seeds, name, ranges, settings)
	return &stream{
		name: name, seeds: seeds,
		connect: func(bulk bool) producer { return kafkaProducer(b, seeds, name, bulk) },
		read: func(ctx context.Context, got func(int)) {
			client := newClient(b, kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(name), kgo.FetchMaxBytes(32<<20),
				kgo.FetchMaxPartitionBytes(8<<20))
			defer client.Close()
			for ctx.Err() == nil {
				client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got(len(r.Value)) })
			}
		},
		remove: func() {
			client := newClient(b, harness.ClientOptions(seeds)...)
			defer client.Close()
			if _, err := kadm.NewClient(client).DeleteTopic(b.Context(), name); err != nil {
				b.Fatal(err)
			}
		},
	}
}

func kafkaProducer(b *testing.B, seeds []string, topic string, bulk bool) producer {
	options := pipelinedOptions(seeds, topic)
	if !bulk {
		options = append(options, kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	}
	client := newClient(b, options...)
	return producer{
		send: func(value []byte, done func()) {
			client.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				if done(); err != nil {
					b.Error(err)
				}
			})
		},
		flush: func() {
			if err := client.Flush(b.Context()); err != nil {
				b.Error(err)
			}
		},
		close: client.Close,
	}
}

// cpu returns the CPU seconds that the servers have used.
func (t *stream) cpu(b *testing.B) (seconds float64) {
	for _, pid := range t.pids {
		var used unix.Timespec
		const scheduled = 2 // the kind of clock that clock_getcpuclockid(3) returns
		if err := unix.ClockGettime(int32(^pid<<3|scheduled), &used); err != nil {
			b.Fatal(err)
		}
		seconds += time.Duration(used.Nano()).Seconds()
	}
	return seconds
}

// evict removes the servers' files from the page cache.
func (t *stream) evict() {
	unix.Sync()
	for _, dir := range t.dirs {
		_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			if f, err := os.Open(path); err == nil { // the servers delete files meanwhile
				_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
				_ = f.Close()
			}
			return nil
		})
	}
}
