//go:build cluster

package kafkadiff

import (
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionKinds are the requests of transactions. Their generators ignore the state, so most of them are refused.
var transactionKinds = []kind{
	{kmsg.InitProducerID, 0, 5, 3, anyInitProducer},
	{kmsg.AddPartitionsToTxn, 0, 5, 2, anyAddRanges},
	{kmsg.AddOffsetsToTxn, 0, 4, 1, anyAddGroup},
	{kmsg.Produce, 3, 13, 5, anyWrite},
	{kmsg.TxnOffsetCommit, 0, 6, 3, anySendOffset},
	{kmsg.EndTxn, 0, 5, 4, anyEnd},
	{kmsg.DescribeTransactions, 0, 0, 3, anyDescribeTransaction},
	{kmsg.ListTransactions, 0, 2, 3, anyListTransactions},
	{kmsg.DescribeProducers, 0, 0, 3, anyDescribeProducers},
}

// secondGeneration has the first version of each request that follows KIP-890.
var secondGeneration = map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.TxnOffsetCommit: 5, kmsg.EndTxn: 5}

// client plans the requests of a transactional producer that makes no mistakes.
type client struct {
	writer
	r      *rand.Rand
	ranges int
	second bool // the generation of the protocol
	plan   []step
}

// generateTransactions returns a script in which two producers run transactions in turns, between reads and requests
// that ignore the state.
func generateTransactions(r *rand.Rand) script {
	ranges := oneOf(r, 1, 2, 2)
	out := script{{action: createTopic{Ranges: ranges, Transactions: true}, version: 7}}
	for _, resource := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTransactionalId, kmsg.ACLResourceTypeTopic,
		kmsg.ACLResourceTypeGroup} {
		if chance(r, 70) {
			out = append(out, step{action: createACL{rule{kmsg.ACLPermissionTypeAllow, "User:" + guest, "*",
				oneOf(r, kmsg.ACLOperationAll, kmsg.ACLOperationWrite, kmsg.ACLOperationRead, kmsg.ACLOperationDescribe),
				resource, kmsg.ACLResourcePatternTypePrefixed, ""}}, version: 3})
		}
	}
	var clients []*client
	for i := range writersPerScript {
		c := &client{writer: writer{Writer: i + 1}, r: r, ranges: ranges, second: chance(r, 50)}
		c.add(kmsg.InitProducerID, initProducer{writer: c.writer})
		clients, out = append(clients, c), append(out, c.next())
	}
	for phase := range oneOf(r, 1, 2, 3) {
		if phase > 0 {
			out = append(out, step{action: restart{Crash: phase == 2}, version: -1})
		}
		for range 10 + r.IntN(25) {
			switch c, n := oneOf(r, clients...), r.IntN(100); {
			case n < 1:
				out = append(out, c.timeOut()...)
			case n < 50:
				out = append(out, c.next())
			case n < 75:
				out = append(out, anyStray(r, clients))
			default:
				out = append(out, anyBystander(r, ranges))
			}
		}
	}
	return append(out, step{action: oneOf[action](r, consume{}, consume{}, compactCommitted{}), version: -1})
}

// anyStray returns a request that ignores the state. A valid ending mostly keeps to the generation of its client,
// because the servers may differ after the other one.
func anyStray(r *rand.Rand, clients []*client) step {
	st := anyRequest(r, clients[0].ranges, transactionKinds, nil)
	if e, ok := st.action.(end); ok && clients[e.Writer-1].second && chance(r, 80) {
		st.version = secondGeneration[kmsg.EndTxn]
	}
	return st
}

// anyBystander returns a step of a client without transactions. Most readers want only committed data.
func anyBystander(r *rand.Rand, ranges int) step {
	st := anyRequest(r, ranges, kinds,
		[]kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.DeleteRecords})
	switch a := st.action.(type) {
	case produce:
		if st.action = (produce{target: a.target, Records: []record{{Key: "a", Size: 5}}, Acks: -1}); chance(r, 60) {
			return anyBystander(r, ranges)
		}
	case fetch:
		a.Committed = chance(r, 85)
		st.action = a
	case seek:
		a.Committed = chance(r, 85)
		st.action = a
	case fetchOffsets:
		a.Stable = chance(r, 70)
		st.action = a
	case commit:
		a.Member = false
		st.action = a
	}
	return st
}

// add plans a request, in a version of the client's generation.
func (c *client) add(key kmsg.Key, a action) {
	k := transactionKinds[slices.IndexFunc(transactionKinds, func(k kind) bool { return k.key == key })]
	if first, ok := secondGeneration[key]; ok && c.second {
		k.oldest = first
	} else if ok {
		k.newest = first - 1
	}
	c.plan = append(c.plan, step{action: a, version: k.anyVersion(c.r)})
}

func (c *client) next() (st step) {
	if len(c.plan) == 0 {
		c.planTransaction()
	}
	st, c.plan = c.plan[0], c.plan[1:]
	return st
}

func (c *client) planTransaction() {
	r := c.r
	if chance(r, 10) {
		c.second = !c.second
	}
	for range oneOf(r, 0, 1, 1, 2, 3) {
		t := target{Range: r.Int32N(int32(c.ranges))}
		if !c.second {
			c.add(kmsg.AddPartitionsToTxn, addRanges{writer: c.writer, target: t})
		}
		c.add(kmsg.Produce, validWrite(r, c.writer, t))
	}
	if chance(r, 40) {
		if !c.second {
			c.add(kmsg.AddOffsetsToTxn, addGroup{c.writer})
		}
		c.add(kmsg.TxnOffsetCommit, sendOffset{c.writer, commit{target: target{Range: r.Int32N(int32(c.ranges))},
			Offset: r.Int64N(30), Epoch: "current"}})
	}
	ending := end{c.writer, chance(r, 50)}
	if c.add(kmsg.EndTxn, ending); chance(r, 20) { // the response was lost
		if c.second {
			ending.As = "old epoch"
		}
		c.add(kmsg.EndTxn, ending)
	}
}

// timeOut returns a timeout, one request of the producer that has missed it, and a new start.
func (c *client) timeOut() []step {
	c.plan = []step{{action: timeOut{c.writer}, version: -1}}
	switch c.r.IntN(5) {
	case 0:
		c.add(kmsg.InitProducerID, initProducer{writer: c.writer, Again: true})
	case 1:
		c.add(kmsg.AddPartitionsToTxn, addRanges{writer: c.writer})
	case 2:
		c.add(kmsg.Produce, validWrite(c.r, c.writer, target{}))
	default:
		c.add(kmsg.EndTxn, end{c.writer, chance(c.r, 50)})
	}
	c.add(kmsg.InitProducerID, initProducer{writer: c.writer})
	steps := c.plan
	c.plan = nil
	return steps
}
