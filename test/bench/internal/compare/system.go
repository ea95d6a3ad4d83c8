// Package compare runs the same work against vtop and other systems, and prints their figures side by side. It is
// behind make bench-quick, bench-peers and bench-queues; docs/internals/benchmarks.md has the method.
//
// A Row is one kind of work. In a turn, one System does that work. In a round, every system has one turn.
package compare

import (
	"context"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// nodes is the number of servers in every system. Each has a replica of every range.
const nodes = 3

// System is one column of a comparison.
type System struct {
	Name string
	// PIDs returns the processes of the servers, and Dirs has their files. Two systems may share both.
	PIDs func() []int
	Dirs []string
	// Create returns a topic with three replicas whose leaders are ready.
	Create func(TopicSpec) Topic

	// transactional has the addresses for transactional producers. It is empty if the system has no transactions.
	transactional []string
	// access is set instead if the servers have TLS, logins and ACLs. Their topics have only a name and Remove.
	access *access
	// volumes is set if the servers have their data on modelled cloud volumes.
	volumes volumes
	// warm, if set, runs before each row.
	warm func(Row)
	// beforeTransactions, if set, runs before each turn with transactions.
	beforeTransactions func()
	// beforeCommits, if set, runs in each turn of the row production when the groups exist.
	beforeCommits func()
	// restart, if set, stops a server with SIGTERM, starts it again, and waits until the next one may stop.
	restart func(server int)
	// startIn, if set, starts further servers of this kind in the namespaces of a network, from the index first. It
	// returns their Kafka addresses and their processes.
	startIn func(network *harness.Network, first int) (seeds []string, pids []int)
	// cluster is set for a build of vtop, and another starts further servers of that build.
	cluster *harness.Cluster
	another func(testing.TB) *System
}

// TopicSpec describes a topic.
type TopicSpec struct {
	Ranges int32
	// SegmentBytes replaces the default size of a segment, unless it is 0.
	SegmentBytes int
}

// Topic is a topic of a System. Its functions fail the benchmark on an error.
type Topic struct {
	Connect func(Pace) Producer
	Remove  func()

	name string
	// consume reads from the start until ctx ends. Only topics with Kafka's protocol have it.
	consume func(ctx context.Context, got func(value []byte))
}

// Pace is how a producer sends.
type Pace int

const (
	// Pipelined producers fill large batches, and keep the servers busy.
	Pipelined Pace = iota
	// Immediate producers send each record without delay, each to the next range.
	Immediate
	// Keyed producers give each record a random key, linger for 5 ms, and send batches of at most 16 KiB.
	Keyed
)

// Producer writes to a Topic, and fails the benchmark if a record is refused.
type Producer interface {
	// Send calls done, unless that is nil, when the record has its answer. It waits while too many records have none.
	Send(value []byte, done func())
	// Flush waits for the answers to all records.
	Flush()
	Close()
}
