package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// DescribeLogDirs: v1-5
//
//   - Returns this node's only data directory, with the size of each current replica of the requested topics. Null
//     means all topics.
//   - The size counts records only, not preallocated space. The lag is the number of committed records that the
//     replica lacks, as far as this node knows.
//   - A learner, which a repair or reassignment is still filling, is listed like any other replica.
//   - If the disk hangs or fails, the directory gets KAFKA_STORAGE_ERROR.
//   - v4 returns the total and free bytes of the file system. v5 says that the directory is not cordoned.

func runDescribeLogDirs(c *call, req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	if err := c.frame.authorizeCluster(); err != nil {
		resp.ErrorCode, _ = c.adminAnswer(err)
		return
	}
	requested := askedRanges(c.node.State(), req.Topics)
	found := c.node.LogDir()
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir, dir.TotalBytes, dir.UsableBytes = found.Path, found.Total, found.Free
	dir.ErrorCode, _ = c.adminAnswer(found.Err)
	slices.SortFunc(found.Replicas, func(a, b cluster.LogDirReplica) int { return a.Range.Compare(b.Range) })
	var last vtop.TopicID
	for _, rep := range found.Replicas {
		t, ok := c.node.State().ReadableTopic(rep.Range.Topic)
		if !ok || requested != nil && !requested[rep.Range] {
			continue
		}
		if len(dir.Topics) == 0 || last != t.ID {
			rt := kmsg.NewDescribeLogDirsResponseDirTopic()
			rt.Topic, last = t.Name, t.ID
			dir.Topics = append(dir.Topics, rt)
		}
		rp := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		rp.Partition, rp.Size, rp.OffsetLag = rep.Range.Index, rep.Bytes, rep.Lag
		rt := &dir.Topics[len(dir.Topics)-1]
		rt.Partitions = append(rt.Partitions, rp)
	}
	slices.SortFunc(dir.Topics, func(a, b kmsg.DescribeLogDirsResponseDirTopic) int {
		return cmp.Compare(a.Topic, b.Topic)
	})
	resp.Dirs = append(resp.Dirs, dir)
}

// askedRanges returns the requested ranges, or nil if the request is for all ranges.
func askedRanges(state *fsm.State, topics []kmsg.DescribeLogDirsRequestTopic) map[vtop.Range]bool {
	if topics == nil {
		return nil
	}
	out := map[vtop.Range]bool{}
	for i := range topics {
		if t, ok := state.TopicByName(topics[i].Topic); ok {
			for _, index := range topics[i].Partitions {
				out[vtop.Range{Topic: t.ID, Index: index}] = true
			}
		}
	}
	return out
}
