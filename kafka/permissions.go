package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
)

// permissions says which operation each API needs on each type of resource that its requests name. The rows are those
// of Apache Kafka, and docs/reference.md lists them. An API without a row cannot be served: see serve.
var permissions = map[kmsg.Key]needs{
	kmsg.Produce:              {topic: acl.Write, transaction: acl.Write},
	kmsg.Fetch:                {topic: acl.Read},
	kmsg.ListOffsets:          {topic: acl.Describe},
	kmsg.OffsetForLeaderEpoch: {topic: acl.Describe, orCluster: acl.ClusterAction},
	kmsg.DeleteRecords:        {topic: acl.Delete},
	kmsg.DescribeProducers:    {topic: acl.Read},
	kmsg.InitProducerID:       {cluster: acl.IdempotentWrite, transaction: acl.Write}, // or Write on any topic

	kmsg.Metadata:                {topic: acl.Describe}, // and CreateTopics' row to create a topic
	kmsg.DescribeTopicPartitions: {topic: acl.Describe},
	kmsg.CreateTopics:            {topic: acl.Create, orCluster: acl.Create},
	kmsg.DeleteTopics:            {topic: acl.Delete, orCluster: acl.Delete},
	kmsg.CreatePartitions:        {topic: acl.Alter},

	kmsg.DescribeConfigs:         {topic: acl.DescribeConfigs, group: acl.DescribeConfigs, cluster: acl.DescribeConfigs},
	kmsg.AlterConfigs:            {topic: acl.AlterConfigs, group: acl.AlterConfigs, cluster: acl.AlterConfigs},
	kmsg.IncrementalAlterConfigs: {topic: acl.AlterConfigs, group: acl.AlterConfigs, cluster: acl.AlterConfigs},

	kmsg.FindCoordinator:        {group: acl.Describe, transaction: acl.Describe},
	kmsg.JoinGroup:              {group: acl.Read},
	kmsg.SyncGroup:              {group: acl.Read},
	kmsg.Heartbeat:              {group: acl.Read},
	kmsg.LeaveGroup:             {group: acl.Read},
	kmsg.ConsumerGroupHeartbeat: {group: acl.Read, topic: acl.Describe},
	kmsg.OffsetCommit:           {group: acl.Read, topic: acl.Read},
	kmsg.OffsetFetch:            {group: acl.Describe, topic: acl.Describe},
	kmsg.OffsetDelete:           {group: acl.Delete, topic: acl.Read},
	kmsg.ListGroups:             {group: acl.Describe, orCluster: acl.Describe},
	kmsg.DescribeGroups:         {group: acl.Describe},
	kmsg.ConsumerGroupDescribe:  {group: acl.Describe, topic: acl.Describe},
	kmsg.DeleteGroups:           {group: acl.Delete},

	kmsg.ShareGroupHeartbeat: {group: acl.Read, topic: acl.Describe},
	kmsg.ShareFetch:          {group: acl.Read, topic: acl.Read},
	kmsg.ShareAcknowledge:    {group: acl.Read, topic: acl.Read},

	kmsg.ShareGroupDescribe:        {group: acl.Describe, topic: acl.Describe},
	kmsg.DescribeShareGroupOffsets: {group: acl.Describe, topic: acl.Describe},
	kmsg.AlterShareGroupOffsets:    {group: acl.Read, topic: acl.Read},
	kmsg.DeleteShareGroupOffsets:   {group: acl.Delete, topic: acl.Read},

	kmsg.AddPartitionsToTxn:   {transaction: acl.Write, topic: acl.Write},
	kmsg.AddOffsetsToTxn:      {transaction: acl.Write, group: acl.Read},
	kmsg.TxnOffsetCommit:      {transaction: acl.Write, group: acl.Read, topic: acl.Read},
	kmsg.EndTxn:               {transaction: acl.Write},
	kmsg.WriteTxnMarkers:      {cluster: acl.Alter, orCluster: acl.ClusterAction},
	kmsg.DescribeTransactions: {transaction: acl.Describe},
	kmsg.ListTransactions:     {transaction: acl.Describe},

	kmsg.DescribeACLs:                 {cluster: acl.Describe},
	kmsg.CreateACLs:                   {cluster: acl.Alter},
	kmsg.DeleteACLs:                   {cluster: acl.Alter},
	kmsg.DescribeUserSCRAMCredentials: {cluster: acl.Describe},
	kmsg.AlterUserSCRAMCredentials:    {cluster: acl.Alter},
	kmsg.DescribeClientQuotas:         {cluster: acl.DescribeConfigs},
	kmsg.AlterClientQuotas:            {cluster: acl.AlterConfigs},
	kmsg.ListConfigResources:          {cluster: acl.DescribeConfigs},
	kmsg.DescribeLogDirs:              {cluster: acl.Describe},
	kmsg.AlterReplicaLogDirs:          {cluster: acl.Alter},
	kmsg.ElectLeaders:                 {cluster: acl.Alter},
	kmsg.ListPartitionReassignments:   {cluster: acl.Describe},
	kmsg.AlterPartitionAssignments:    {cluster: acl.Alter},
	kmsg.DescribeQuorum:               {cluster: acl.Describe},
	kmsg.UpdateFeatures:               {cluster: acl.Alter},

	// Every client needs these to connect.
	kmsg.ApiVersions:      {},
	kmsg.SASLHandshake:    {},
	kmsg.SASLAuthenticate: {},
	kmsg.DescribeCluster:  {},
}

// needs is one row of permissions. Zero means that the API does not use that type of resource.
type needs struct {
	topic, group, transaction, cluster acl.Operation
	// orCluster is an operation on the cluster. A client that may use it needs none of the others.
	orCluster acl.Operation
}

// on returns the operation that is needed on a type of resource.
func (n needs) on(t acl.ResourceType) acl.Operation {
	switch t {
	case acl.Topic:
		return n.topic
	case acl.Group:
		return n.group
	case acl.TransactionalID:
		return n.transaction
	}
	return n.cluster
}
