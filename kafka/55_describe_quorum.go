package kafka

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// DescribeQuorum: v0-2
//
//   - Describes the Raft group of the metadata under Kafka's name for it: topic __cluster_metadata, partition 0. The
//     leader epoch is the Raft term, and offsets are Raft indexes. The high watermark is the last index that this
//     node has applied.
//   - Each node responds with its own view. Voters know the progress and last contact of other nodes from heartbeats,
//     which are about a second old. The log end offset of a node is the applied index that it reported. Unknown
//     values are -1.
//   - Non-voters are listed as observers.
//   - v2 adds each node's peer address, which Raft uses. The directory id is the node's storage id.

// metadataTopic is Kafka's name for its metadata log.
const metadataTopic = "__cluster_metadata"

func runDescribeQuorum(c *call, req *kmsg.DescribeQuorumRequest, resp *kmsg.DescribeQuorumResponse) {
	if err := c.frame.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	v := viewOf(c.node)
	described := false // only once: a small request must not cause a huge response
	for i := range req.Topics {
		rt := kmsg.NewDescribeQuorumResponseTopic()
		rt.Topic = req.Topics[i].Topic
		for _, p := range req.Topics[i].Partitions {
			rp := kmsg.NewDescribeQuorumResponseTopicPartition()
			rp.Partition, rp.LeaderID, rp.LeaderEpoch, rp.HighWatermark = p.Partition, -1, -1, -1
			switch {
			case rt.Topic != metadataTopic || p.Partition != 0:
				err := fmt.Errorf("%w: %.260s/%d: only %s/0 can be described", vtop.ErrUnknownRange, rt.Topic, p.Partition,
					metadataTopic)
				rp.ErrorCode, rp.ErrorMessage = c.adminAnswer(err)
			case described:
				rp.ErrorCode, rp.ErrorMessage = c.adminAnswer(refuse(kerr.InvalidRequest, "the partition is listed more than once"))
			default:
				described = true
				resp.Nodes = v.quorum(&rp, time.Now())
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

// quorum fills in the Raft group and returns its nodes.
func (v *view) quorum(rp *kmsg.DescribeQuorumResponseTopicPartition,
	now time.Time) (nodes []kmsg.DescribeQuorumResponseNode) {
	leader, _ := v.node.RaftLeader()
	applied := v.node.AppliedIndex()
	rp.LeaderEpoch, rp.HighWatermark = int32(min(v.node.RaftTerm(), 1<<31-1)), int64(applied)
	for _, m := range v.node.MetadataMembers() {
		n, ok := v.state.Node(m.Name)
		if !ok || n.State == fsm.NodeGone {
			continue
		}
		id := int32(n.Broker)
		if m.Name == leader {
			rp.LeaderID = id
		}
		st := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		st.ReplicaID, st.ReplicaDirectoryID = id, n.Storage
		st.LogEndOffset, st.LastFetchTimestamp, st.LastCaughtUpTimestamp = -1, -1, -1
		if m.Known {
			lastContact := now.Add(-m.Silent).UnixMilli()
			st.LogEndOffset, st.LastFetchTimestamp = int64(m.Applied), lastContact
			if m.Applied >= applied || m.Name == leader {
				st.LastCaughtUpTimestamp = lastContact
			}
		}
		if m.Voter {
			rp.CurrentVoters = append(rp.CurrentVoters, st)
			nodes = append(nodes, quorumNode(n))
		} else {
			rp.Observers = append(rp.Observers, st)
		}
	}
	return nodes
}

func quorumNode(n *fsm.Node) kmsg.DescribeQuorumResponseNode {
	out := kmsg.DescribeQuorumResponseNode{NodeID: int32(n.Broker)}
	if host, port, ok := splitAddress(n.Addresses.Peer); ok {
		out.Listeners = []kmsg.DescribeQuorumResponseNodeListener{{Name: "PEER", Host: host, Port: port}}
	}
	return out
}
