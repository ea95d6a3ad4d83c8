package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterReplicaLogDirs: v1-2
//
//   - A node has one data directory. Moving a replica to it succeeds and does nothing, so that a saved assignment
//     that names the directory can be restored.
//   - A replica that is not on this node yet gets REPLICA_NOT_AVAILABLE, which Kafka's tool retries.
//   - Any other directory gets LOG_DIR_NOT_FOUND.

func runAlterReplicaLogDirs(c *call, req *kmsg.AlterReplicaLogDirsRequest, resp *kmsg.AlterReplicaLogDirsResponse) {
	var path string
	refused := c.frame.authorizeCluster()
	if refused == nil {
		path = c.node.LogDir().Path
	}
	for i := range req.Dirs {
		dir := &req.Dirs[i]
		for j := range dir.Topics {
			rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
			rt.Topic = dir.Topics[j].Topic
			for _, index := range dir.Topics[j].Partitions {
				rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				rp.Partition = index
				rp.ErrorCode, _ = c.adminAnswer(cmp.Or(refused, checkReplicaDir(c.node, rt.Topic, index, dir.Dir, path)))
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
	}
}

// checkReplicaDir returns an error unless the replica is already in the requested directory.
func checkReplicaDir(node Node, topic string, index int32, dir, path string) error {
	rg, err := rangeNamed(node.State(), topic, index)
	switch {
	case dir != path:
		return refusef(kerr.LogDirNotFound, "directory %.260q not found: this node only has %s", dir, path)
	case err != nil:
		return err
	}
	if _, here := rg.On(node.Self()); !here {
		return refusef(kerr.ReplicaNotAvailable, "this node has no replica of %s/%d yet", topic, index)
	}
	return nil
}
