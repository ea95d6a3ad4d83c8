// Package detour leads the clients of a silent node to the nodes that have taken over its ranges.
//
// A machine that loses its power or its network closes no connection, and no client looks for new leaders while a
// request is merely unanswered. But most clients also talk to a survivor. Once the leases have moved, that one uses one
// or two responses on each of its older connections to end the client's wait. Which response does that depends on the
// library: see table.
//
// A detour changes nothing in the cluster, and each survivor decides alone. It never delays or advances an
// acknowledgement: a batch is either refused before it is stored, or treated as ever. After a wrong verdict, the
// clients reconnect once.
package detour

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/traffic"
)

// Measure is what a response does to one range that this node leads. The zero value does nothing.
type Measure struct {
	// Refuse: the range gets NOT_LEADER_OR_FOLLOWER.
	Refuse bool
	// StandIn: the range gets a leader hint (KIP-951), and the hint's list of brokers gives the silent ones the address
	// of this node. The client then drops its connections to them, and no request of it can go there again. Its next
	// Metadata response corrects the list.
	StandIn bool
	// LendEpoch: the hint has an epoch one above the true one, because the client would ignore it otherwise. A true new
	// epoch would also reach all other consumers of the range, whose search for the leader might end at the silent node.
	LendEpoch bool
	// Stall: for a moment, new connections of the client get no answer, because one of them is that to the stand-in. The
	// client would send its batches there, drop it with the next metadata, and then send them once more.
	Stall bool
	// FollowUp: a moment later, a range of another fetch is refused without a hint, so that the client asks for metadata.
	FollowUp bool
}

// library is a row of the table.
type library struct {
	is                         func(*traffic.Conn) bool
	produce, fetch, shareFetch Measure
}

// table says what is done for which client. Every other client waits for its own timeouts.
var table = []library{
	// Java asks for metadata after any such error, and prefers a node without an unanswered request.
	//
	// Its producer is left alone. New metadata does not free the batches that it has sent, and each of them then blocks
	// all ranges of its new leader (RecordAccumulator.java). Only REBOOTSTRAP_REQUIRED frees them, but the client then
	// forgets all brokers except its bootstrap.servers. If these name only the silent node, it can write nothing until
	// that returns, and a node does not know that list.
	{is: (*traffic.Conn).IsJava, fetch: refusal, shareFetch: refusal},

	// librdkafka takes addresses from any hint, even without an error. When an address changes, it repeats the requests
	// that were sent there, and asks for metadata (rdkafka_broker.c). Its share consumer reads no hint of a fetch, but
	// asks the node that it has used last after an error.
	//
	// Its connection to a coordinator has an address of its own, which no hint changes. If that is the only connection to
	// the silent node, the stand-in ends none, and the consumer would lose its session. It leaves the coordinator when a
	// Metadata response lacks that node, but not before release 2.10.
	{is: (*traffic.Conn).IsRdkafka, produce: Measure{StandIn: true, Stall: true},
		fetch: Measure{StandIn: true, FollowUp: true}, shareFetch: refusal},

	// franz-go asks a random broker for metadata, so an error alone would often make it wait for the silent one. It takes
	// addresses only from a hint with an error and a higher epoch (topics_and_partitions.go). It returns to the true
	// epoch after six Metadata responses (metadata.go). A consumer can be made to ask for these immediately. A producer
	// asks every five seconds, and meanwhile ignores the true hint if the range moves.
	{is: (*traffic.Conn).IsFranz, produce: move, fetch: move, shareFetch: move},
}

var (
	refusal = Measure{Refuse: true}
	move    = Measure{Refuse: true, StandIn: true, LendEpoch: true}
)

// The first versions with leader hints. ShareFetch has always had them.
const produceHints, fetchHints = 10, 16

func libraryOf(client *traffic.Conn) library {
	for _, l := range table {
		if l.is(client) {
			return l
		}
	}
	return library{}
}

// measureFor returns the measure for a request of a client.
func measureFor(client *traffic.Conn, key kmsg.Key, version int16) Measure {
	var m Measure
	hints := true
	switch l := libraryOf(client); key {
	case kmsg.Produce:
		m, hints = l.produce, version >= produceHints
	case kmsg.Fetch:
		m, hints = l.fetch, version >= fetchHints
	case kmsg.ShareFetch:
		m = l.shareFetch
	}
	if m.StandIn && !hints {
		return Measure{}
	}
	return m
}
