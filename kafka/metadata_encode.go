package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// metadataResponse is a Metadata response (v0 to v13) whose ranges are already encoded. A test checks that its bytes
// equal those of kmsg.MetadataResponse.
type metadataResponse struct {
	kmsg.Response // provides the key and the version
	req           *kmsg.MetadataRequest
	view          *view
	topics        []topicMetadata
	operations    int32 // on the cluster
}

// topicMetadata has either an error code or ranges.
type topicMetadata struct {
	code   int16
	name   *string
	id     vtop.TopicID
	ranges encodedRanges
	// operations are the authorized operations. They are omitted for any error except an unknown name.
	operations int32
}

// encodedRanges describes all ranges of one topic. It is the same for every client, and never changes.
type encodedRanges struct {
	index uint64 // fsm.State.TopicRoutingIndex
	count int
	bytes []byte
	// leaders are the nodes that bytes names as leaders, and leaderless the ranges for which it names none.
	leaders    []process
	leaderless []*fsm.Range
}

func newMetadataResponse(req *kmsg.MetadataRequest, v *view) *metadataResponse {
	return &metadataResponse{Response: req.ResponseKind(), req: req, view: v, operations: operationsOmitted}
}

func metadataEncoder(dst []byte, version int16) *encoder {
	return &encoder{b: dst, version: version, flexible: version >= 9}
}

// leaders returns the nodes that the response names as leaders.
func (m *metadataResponse) leaders() map[process]bool {
	out := map[process]bool{}
	for _, t := range m.topics {
		for _, p := range t.ranges.leaders {
			out[p] = true
		}
	}
	return out
}

// AppendTo implements kmsg.Response.
func (m *metadataResponse) AppendTo(dst []byte) []byte {
	e := metadataEncoder(dst, m.req.Version)
	if e.version >= 3 {
		e.int32(0) // throttle
	}
	e.addresses(m.view.brokers())
	if e.version >= 2 {
		e.string(m.view.state.Cluster().ID.String())
	}
	if e.version >= 1 {
		e.int32(m.view.controller())
	}
	e.arrayLen(len(m.topics))
	for _, t := range m.topics {
		e.int16(t.code)
		e.nullableString(t.name)
		if e.version >= 10 {
			e.b = append(e.b, t.id[:]...)
		}
		if e.version >= 1 {
			e.bool(t.code == 0 && t.id == fsm.OffsetsTopic.ID) // internal
		}
		e.arrayLen(t.ranges.count)
		e.b = append(e.b, t.ranges.bytes...)
		if t.code != 0 && t.code != kerr.UnknownTopicOrPartition.Code {
			t.operations = operationsOmitted
		}
		if e.version >= 8 {
			e.int32(t.operations)
		}
		e.noTags()
	}
	if e.version >= 8 && e.version <= 10 {
		e.int32(m.operations)
	}
	if e.version >= 13 {
		e.int16(0) // error code
	}
	e.noTags()
	return e.b
}

// encodedRanges returns the ranges of a topic from the cache, or encodes them. key is that of v.
func (s *Server) encodedRanges(v *view, key viewKey, t *fsm.Topic, version int16) encodedRanges {
	out := encodedRanges{index: v.state.TopicRoutingIndex(t.ID)}
	if cached, ok := s.encoded.get(key, topicVersion{t.ID, version}); ok && cached.index == out.index {
		return cached
	}
	const usualSize = 50 // bytes of a range with three replicas
	e := metadataEncoder(make([]byte, 0, usualSize*t.Ranges), version)
	var lists replicaLists
	for r := range v.ranges(t) {
		out.count++
		leader, led := v.leader(r)
		if led {
			s.leaders.led(r.ID)
			if p := (process{r.Lease.Holder, r.Lease.Incarnation}); !slices.Contains(out.leaders, p) {
				out.leaders = append(out.leaders, p)
			}
			e.int16(0)
		} else {
			out.leaderless = append(out.leaderless, r)
			e.int16(kerr.LeaderNotAvailable.Code)
		}
		e.int32(r.ID.Index)
		e.int32(leader)
		if version >= 7 {
			e.int32(int32(r.LastEpoch))
		}
		lists.fill(v, r)
		e.int32s(lists.all)
		e.int32s(lists.inSync)
		if version >= 5 {
			e.int32s(lists.offline)
		}
		e.noTags()
	}
	out.bytes = e.b
	if t != fsm.OffsetsTopic { // its replicas are the Raft voters, which are not in the key
		s.encoded.put(key, topicVersion{t.ID, version}, out)
	}
	return out
}
