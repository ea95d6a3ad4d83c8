package kafka

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// ListOffsets: v0-11
//
//   - An ordinary timestamp returns the first record that is not older than it.
//   - -1 returns the high watermark. -2 returns the log start. -3 (v7) returns the record with the greatest timestamp.
//   - With read_committed (v2), -1 returns the last stable offset, and a search finds no record at or above it.
//   - -4 (v8) returns the first offset that the disks have. -5 (v9) returns the last one that only the store has, or
//     -1. -6 (v11, earliest pending upload) is like -4 for a tiered topic, and otherwise -1.
//   - Any other special timestamp, or one that is too new for the request's version, gets UNSUPPORTED_VERSION.
//   - v0 is served only for -1 and -2, and returns at most one offset. Burrow 1.2 sends no other version.
//   - If the request lists a range twice, both entries get INVALID_REQUEST.
//   - A new leader returns OFFSET_NOT_AVAILABLE until it knows its high watermark, so that a client never sees the
//     end offset decrease (I7). Versions below 5 lack that code and get LEADER_NOT_AVAILABLE.
//   - An offset is returned only if this node still led the range after the request arrived (Node.Confirm). Otherwise
//     the client gets NOT_LEADER_OR_FOLLOWER. Without this check, a replaced leader could return an outdated end
//     offset (I7).
//   - As for Produce, the node catches up with the metadata before it rejects a range that it does not lead or know,
//     and waits up to Config.LeaderWait for a range that is about to get a leader.
//   - Tiered ranges are searched in parallel, because each may wait for the store.
//   - From v4 the client's leader epoch is checked.
//   - vtop's own tools ask for the gaps of the ranges, with a tagged field (v6).

// offsetLookup is a ListOffsets request in progress.
type offsetLookup struct {
	*call
	req *kmsg.ListOffsetsRequest
	// named counts how often the request names each range.
	named map[namedRange]int
	// committed hides the records at or above the last stable offset.
	committed bool
}

func runListOffsets(call *call, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	c := &offsetLookup{call, req, timesNamed(req), req.IsolationLevel == 1}
	state, unready := c.awaitLeading(maps.Keys(c.named))
	confirmed := c.confirm(state)
	c.reserve(searchMemory(state, req))
	searched := c.searchTiers(state)
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.NewListOffsetsResponseTopic()
		rt.Topic = t.Topic
		for j := range t.Partitions {
			p := &t.Partitions[j]
			rp := kmsg.NewListOffsetsResponseTopicPartition()
			rp.Partition = p.Partition
			switch r, err := c.findRange(state, unready, t.Topic, p.Partition); {
			case c.named[namedRange{t.Topic, p.Partition}] > 1:
				rp.ErrorCode = kerr.InvalidRequest.Code
			case !hasTimestamp(req.Version, p.Timestamp) && c.authorizeTopic(t.Topic) == nil:
				rp.ErrorCode = kerr.UnsupportedVersion.Code
			case err != nil:
				rp.ErrorCode = c.readCode(err)
			default:
				c.listOffset(&rp, r, p, confirmed[r], searched[r])
				addGaps(&rp, p, c.node.State(), r)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

// searches reports whether an entry of a request asks for a record by its time.
func searches(p kmsg.ListOffsetsRequestTopicPartition) bool {
	return p.Timestamp >= 0 || p.Timestamp == vtop.MaxTimestamp
}

// searchMemory returns the size of the largest batch that a search by time may read for the request.
func searchMemory(state *fsm.State, req *kmsg.ListOffsetsRequest) (size int) {
	for i := range req.Topics {
		if t, ok := state.TopicByName(req.Topics[i].Topic); ok && slices.ContainsFunc(req.Topics[i].Partitions, searches) {
			size = max(size, topicconfig.ParseProduce(t.Settings()).MaxBatch)
		}
	}
	return size
}

// confirm checks, in one call, whether this node still leads each range of the request.
func (c *offsetLookup) confirm(state *fsm.State) map[vtop.Range]error {
	ranges, _ := c.listedRanges(state, maps.Keys(c.named))
	confirmed := make(map[vtop.Range]error, len(ranges))
	for i, err := range c.node.Confirm(c, ranges) {
		confirmed[ranges[i]] = err
	}
	return confirmed
}

type namedRange struct {
	topic string
	index int32
}

// timesNamed counts how often a request names each range.
func timesNamed(req *kmsg.ListOffsetsRequest) map[namedRange]int {
	named := map[namedRange]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			named[namedRange{t.Topic, p.Partition}]++
		}
	}
	return named
}

// Special timestamps of ListOffsets. vtop.MaxTimestamp is another one.
const (
	latestTimestamp        = -1
	earliestTimestamp      = -2
	earliestLocalTimestamp = -4
	latestTieredTimestamp  = -5
	pendingUploadTimestamp = -6
)

// hasTimestamp reports whether a version of the request can ask for a timestamp.
func hasTimestamp(version int16, timestamp int64) bool {
	switch timestamp {
	case latestTimestamp, earliestTimestamp:
		return true
	case vtop.MaxTimestamp:
		return version >= 7
	case earliestLocalTimestamp:
		return version >= 8
	case latestTieredTimestamp:
		return version >= 9
	case pendingUploadTimestamp:
		return version >= 11
	}
	return timestamp >= 0 && version >= 1
}

// visibleOffset returns the high watermark, or the last stable offset if committed is set.
func (c *offsetLookup) visibleOffset(r vtop.Range, epoch vtop.Epoch) (vtop.EpochOffset, error) {
	if c.committed && !isOffsetsRange(r) {
		return c.node.StableOffset(r, epoch)
	}
	return c.node.EndOffset(r, epoch)
}

// timeSearch is the result of Node.OffsetForTime.
type timeSearch struct {
	at    vtop.TimeOffset
	found bool
	err   error
}

// visibleTime is like Node.OffsetForTime, but finds no record at or above visibleOffset. It may run concurrently.
func (c *offsetLookup) visibleTime(r vtop.Range, p *kmsg.ListOffsetsRequestTopicPartition) *timeSearch {
	epoch := c.frame.conn.trueEpoch(r, p.CurrentLeaderEpoch)
	at, found, err := c.node.OffsetForTime(r, epoch, p.Timestamp)
	if !found || !c.committed || err != nil {
		return &timeSearch{at, found, err}
	}
	end, err := c.visibleOffset(r, epoch)
	return &timeSearch{at, at.Offset < end.Offset, err}
}

// listOffset answers one entry. search is nil unless searchTiers has done that part.
func (c *offsetLookup) listOffset(rp *kmsg.ListOffsetsResponseTopicPartition, r vtop.Range,
	p *kmsg.ListOffsetsRequestTopicPartition, confirmed error, search *timeSearch) {
	epoch, version := c.frame.conn.trueEpoch(r, p.CurrentLeaderEpoch), c.frame.version // the epoch is -1 before v4
	var at vtop.EpochOffset
	var err error
	switch p.Timestamp {
	case latestTimestamp:
		at, err = c.visibleOffset(r, epoch)
	case earliestTimestamp:
		at, err = c.node.StartOffset(r, epoch)
	case earliestLocalTimestamp, latestTieredTimestamp, pendingUploadTimestamp:
		at, err = c.tierOffset(r, epoch, p.Timestamp)
	default:
		if search == nil {
			search = c.visibleTime(r, p)
		}
		if err = search.err; err == nil && search.found {
			rp.Timestamp, at = search.at.Timestamp, vtop.EpochOffset{Epoch: search.at.Epoch, Offset: search.at.Offset}
		} else {
			at = vtop.EpochOffset{Epoch: -1, Offset: -1}
		}
	}
	if err == nil {
		err = confirmed
	}
	if err != nil {
		rp.ErrorCode = c.readCode(err)
		if rp.ErrorCode == kerr.OffsetNotAvailable.Code && version < 5 {
			rp.ErrorCode = kerr.LeaderNotAvailable.Code
		}
		return
	}
	c.frame.note(false)
	rp.Offset, rp.LeaderEpoch = int64(at.Offset), int32(at.Epoch)
	if version == 0 && p.MaxNumOffsets > 0 {
		rp.OldStyleOffsets = []int64{rp.Offset}
	}
}
