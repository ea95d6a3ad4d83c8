//go:build cluster

package kafkadiff

import (
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareKinds are the requests of share consumers. The version of a step is that of both.
var shareKinds = []kind{
	{kmsg.ShareFetch, 1, 2, 10, func(r *rand.Rand, ranges int) action {
		return take{r.IntN(workersPerScript), sometimes(r, 50, 1, 2, 3, 7), r.Int32N(int32(ranges))}
	}},
	{kmsg.ShareAcknowledge, 1, 2, 14, func(r *rand.Rand, _ int) action {
		a := acknowledge{Worker: r.IntN(workersPerScript), Skip: sometimes(r, 30, 1, 2), Count: oneOf(r, 1, 2, 5, 100, 100),
			InFetch: chance(r, 40), Flaw: sometimes(r, 40, ackFlaws...)}
		for range oneOf(r, 1, 1, 2, 3) {
			a.Verdicts = append(a.Verdicts, oneOf(r, accept, accept, release, release, release, release, reject, renew))
		}
		return a
	}},
	{kmsg.ShareAcknowledge, 1, 2, 2, func(r *rand.Rand, _ int) action {
		return abandon{r.IntN(workersPerScript), oneOf(r, "close", "close in a fetch", "disconnect", "time out")}
	}},
	{kmsg.ShareGroupHeartbeat, 1, 1, 2, func(r *rand.Rand, _ int) action {
		return strayMember{oneOf(r, strayMembers...)}
	}},
}

// generateShares returns a script in which the members of a share group take, acknowledge and abandon records. The last
// member is the guest.
func generateShares(r *rand.Rand) script {
	ranges, transactions := oneOf(r, 1, 1, 2), chance(r, 40)
	out := script{{action: createTopic{Ranges: ranges, Transactions: transactions}, version: 7}}
	do := func(a action) { out = append(out, step{action: a, version: -1}) }
	for _, resource := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup} {
		out = append(out, step{action: createACL{rule{kmsg.ACLPermissionTypeAllow, "User:" + guest, "*",
			oneOf(r, kmsg.ACLOperationRead, kmsg.ACLOperationRead, kmsg.ACLOperationDescribe), resource,
			kmsg.ACLResourcePatternTypePrefixed, ""}}, version: 3})
	}
	writer := &client{writer: writer{Writer: 1}, r: r, ranges: ranges}
	writer.add(kmsg.InitProducerID, initProducer{writer: writer.writer})
	begin := beginShares{Reset: oneOf(r, "earliest", "earliest", "latest", "by_duration:P1D"),
		Committed: chance(r, 60), Deliveries: oneOf(r, 2, 3, 5), NoRenewal: chance(r, 10)}
	write := func(inTransaction bool) {
		if inTransaction && chance(r, 70) {
			out = append(out, writer.nextWrites()...)
		} else {
			out = append(out, anyJobs(r, r.IntN(ranges)))
		}
	}
	for index := range ranges {
		out = append(out, anyJobs(r, index))
	}
	for range r.IntN(6) { // the servers differ in where "latest" is during an open transaction
		write(transactions && (begin.Reset != "latest" || !begin.Committed))
	}
	if !transactions && chance(r, 30) {
		do(compaction{})
	}
	phases := oneOf(r, 1, 2, 3)
	if do(begin); begin.Reset == "latest" {
		phases = 1 // Kafka stores the first start only with an acknowledgement
	}
	for phase := range phases {
		if phase > 0 {
			do(releaseAll{})
			do(restart{Crash: phase == 2})
			do(resumeShares{})
		}
		for range 10 + r.IntN(20) {
			if chance(r, 30) {
				write(transactions)
			} else {
				st := anyRequest(r, ranges, shareKinds, nil)
				out = append(out, step{action: st.action, version: st.version})
			}
		}
	}
	do(releaseAll{})
	return append(out, step{action: take{}, version: 2})
}

func anyJobs(r *rand.Rand, index int) step {
	p := produce{target: target{Range: int32(index)}, Acks: -1, Codec: sometimes(r, 50, "gzip", "zstd")}
	for range oneOf(r, 1, 2, 3, 6) {
		p.Records = append(p.Records, record{Key: oneOf(r, "a", "b", "c", "d", "e"), Size: oneOf(r, 5, 60, 3000)})
	}
	return step{action: p, version: 9}
}

// nextWrites returns the next few requests of a transactional producer that commits no offsets.
func (c *client) nextWrites() (steps []step) {
	for len(steps) < 3 {
		switch st := c.next(); st.action.(type) {
		case addGroup, sendOffset:
		default:
			steps = append(steps, st)
		}
	}
	return steps
}
