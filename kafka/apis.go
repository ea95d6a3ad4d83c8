package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// apiTable has all supported APIs, sorted by key. A row has the key, the name in Kafka's documentation, the oldest and
// newest version, and the handler. The fields of the request follow, in their order on the wire; see guard.go.
var apiTable = []api{
	serve(kmsg.Produce, "Produce", 3, 13, nil,
		nullStr.from(3), i16, i32, array(str.below(13), uuid.from(13), array(i32, blob))),
	serve(kmsg.Fetch, "Fetch", 4, 18, nil,
		i32.below(15), i32, i32, i32.from(3), i8.from(4), i32.from(7), i32.from(7), // limits and session
		array(str.below(13), uuid.from(13), array(i32, i32.from(9), i64, i32.from(12), i64.from(5), i32)),
		array(str.below(13), uuid.from(13), i32s).from(7), str.from(11)), // forgotten topics, rack
	serve(kmsg.ListOffsets, "ListOffsets", 0, 11, typed(runListOffsets),
		i32, i8.from(2), array(str, array(i32, i32.from(4), i64, i32.below(1))), i32.from(10)),
	serve(kmsg.Metadata, "Metadata", 0, 13, runMetadata,
		nullArray(uuid.from(10), str.below(10), nullStr.from(10)), i8.from(4), i8.from(8).below(11), i8.from(8)),
	serve(kmsg.OffsetCommit, "OffsetCommit", 2, 10, typed(runOffsetCommit),
		str, i32, str, nullStr.from(7), i64.from(2).below(5),
		array(str.below(10), uuid.from(10), array(i32, i64, i32.from(6), nullStr))),
	serve(kmsg.OffsetFetch, "OffsetFetch", 1, 10, typed(runOffsetFetch),
		str.below(8), array(str, i32s).below(2), nullArray(str, i32s).from(2).below(8),
		array(str, nullStr.from(9), i32.from(9), nullArray(str.below(10), uuid.from(10), i32s)).from(8), i8.from(7)),
	serve(kmsg.FindCoordinator, "FindCoordinator", 0, 6, typed(runFindCoordinator),
		str.below(4), i8.from(1), strs.from(4)),
	serve(kmsg.JoinGroup, "JoinGroup", 0, 9, typed(runJoinGroup),
		str, i32, i32.from(1), str, nullStr.from(5), str, array(str, blob), nullStr.from(8)),
	serve(kmsg.Heartbeat, "Heartbeat", 0, 4, typed(runHeartbeat),
		str, i32, str, nullStr.from(3)),
	serve(kmsg.LeaveGroup, "LeaveGroup", 0, 5, typed(runLeaveGroup),
		str, str.below(3), array(str, nullStr, nullStr.from(5)).from(3)),
	serve(kmsg.SyncGroup, "SyncGroup", 0, 5, typed(runSyncGroup),
		str, i32, str, nullStr.from(3), nullStr.from(5), nullStr.from(5), array(str, blob)),
	serve(kmsg.DescribeGroups, "DescribeGroups", 0, 6, typed(runDescribeGroups),
		strs, i8.from(3)),
	serve(kmsg.ListGroups, "ListGroups", 0, 5, typed(runListGroups),
		strs.from(4), strs.from(5)),
	serve(kmsg.SASLHandshake, "SaslHandshake", 0, 1, typed(runSASLHandshake),
		str),
	serve(kmsg.ApiVersions, "ApiVersions", 0, 5, typed(runApiVersions),
		str.from(3), str.from(3), nullStr.from(5), i32.from(5)),
	serve(kmsg.CreateTopics, "CreateTopics", 2, 7, typed(runCreateTopics),
		array(str, i32, i16, array(i32, i32s), array(str, nullStr)), i32, i8.from(1)), // with assignment and configs
	serve(kmsg.DeleteTopics, "DeleteTopics", 1, 6, typed(runDeleteTopics),
		strs.below(6), array(nullStr, uuid).from(6), i32),
	serve(kmsg.DeleteRecords, "DeleteRecords", 0, 2, typed(runDeleteRecords),
		array(str, array(i32, i64)), i32),
	serve(kmsg.InitProducerID, "InitProducerId", 0, 5, typed(runInitProducerID),
		nullStr, i32, i64.from(3), i16.from(3)),
	serve(kmsg.OffsetForLeaderEpoch, "OffsetForLeaderEpoch", 2, 4, typed(runOffsetForLeaderEpoch),
		i32.from(3), array(str, array(i32, i32.from(2), i32))),
	serve(kmsg.AddPartitionsToTxn, "AddPartitionsToTxn", 0, 5, typed(runAddPartitionsToTxn),
		str.below(4), i64.below(4), i16.below(4), array(str, i32s).below(4),
		array(str, i64, i16, i8, array(str, i32s)).from(4)),
	serve(kmsg.AddOffsetsToTxn, "AddOffsetsToTxn", 0, 4, typed(runAddOffsetsToTxn),
		str, i64, i16, str),
	serve(kmsg.EndTxn, "EndTxn", 0, 5, runEndTxn,
		str, i64, i16, i8),
	serve(kmsg.WriteTxnMarkers, "WriteTxnMarkers", 1, 2, typed(runWriteTxnMarkers),
		array(i64, i16, i8, array(str, i32s), i32, i8.from(2))),
	serve(kmsg.TxnOffsetCommit, "TxnOffsetCommit", 0, 6, typed(runTxnOffsetCommit),
		str, str, i64, i16, i32.from(3), str.from(3), nullStr.from(3),
		array(str.below(6), uuid.from(6), array(i32, i64, i32.from(2), nullStr))),
	serve(kmsg.DescribeACLs, "DescribeAcls", 1, 3, typed(runDescribeACLs),
		i8, nullStr, i8.from(1), nullStr, nullStr, i8, i8),
	serve(kmsg.CreateACLs, "CreateAcls", 1, 3, typed(runCreateACLs),
		array(i8, str, i8.from(1), str, str, i8, i8)),
	serve(kmsg.DeleteACLs, "DeleteAcls", 1, 3, typed(runDeleteACLs),
		array(i8, nullStr, i8.from(1), nullStr, nullStr, i8, i8)),
	serve(kmsg.DescribeConfigs, "DescribeConfigs", 1, 4, typed(runDescribeConfigs),
		array(i8, str, nullStrs), i8.from(1), i8.from(3)),
	serve(kmsg.AlterConfigs, "AlterConfigs", 0, 2, typed(runAlterConfigs),
		array(i8, str, array(str, nullStr)), i8),
	serve(kmsg.AlterReplicaLogDirs, "AlterReplicaLogDirs", 1, 2, typed(runAlterReplicaLogDirs),
		array(str, array(str, i32s))),
	serve(kmsg.DescribeLogDirs, "DescribeLogDirs", 1, 5, typed(runDescribeLogDirs),
		nullArray(str, i32s)),
	serve(kmsg.SASLAuthenticate, "SaslAuthenticate", 0, 2, runSASLAuthenticate,
		blob),
	serve(kmsg.CreatePartitions, "CreatePartitions", 0, 3, typed(runCreatePartitions),
		array(str, i32, nullArray(i32s)), i32, i8),
	serve(kmsg.DeleteGroups, "DeleteGroups", 0, 3, typed(runDeleteGroups),
		strs),
	serve(kmsg.ElectLeaders, "ElectLeaders", 0, 2, typed(runElectLeaders),
		i8.from(1), nullArray(str, i32s), i32),
	serve(kmsg.IncrementalAlterConfigs, "IncrementalAlterConfigs", 0, 1, typed(runIncrementalAlterConfigs),
		array(i8, str, array(str, i8, nullStr)), i8),
	serve(kmsg.AlterPartitionAssignments, "AlterPartitionReassignments", 0, 1, typed(runAlterPartitionReassignments),
		i32, i8.from(1), array(str, array(i32, nullI32s))),
	serve(kmsg.ListPartitionReassignments, "ListPartitionReassignments", 0, 0, typed(runListPartitionReassignments),
		i32, nullArray(str, i32s)),
	serve(kmsg.OffsetDelete, "OffsetDelete", 0, 0, typed(runOffsetDelete),
		str, array(str, array(i32))),
	serve(kmsg.DescribeClientQuotas, "DescribeClientQuotas", 0, 1, typed(runDescribeClientQuotas),
		array(str, i8, nullStr), i8),
	serve(kmsg.AlterClientQuotas, "AlterClientQuotas", 0, 1, typed(runAlterClientQuotas),
		array(array(str, nullStr), array(str, i64, i8)), i8),
	serve(kmsg.DescribeUserSCRAMCredentials, "DescribeUserScramCredentials", 0, 0, typed(runDescribeUserScramCredentials),
		nullArray(str)),
	serve(kmsg.AlterUserSCRAMCredentials, "AlterUserScramCredentials", 0, 0, typed(runAlterUserScramCredentials),
		array(str, i8), array(str, i8, i32, blob, blob)),
	serve(kmsg.DescribeQuorum, "DescribeQuorum", 0, 2, typed(runDescribeQuorum),
		array(str, array(i32))),
	serve(kmsg.UpdateFeatures, "UpdateFeatures", 0, 2, typed(runUpdateFeatures),
		i32, array(str, i16, i8.below(1), i8.from(1)), i8.from(1)),
	serve(kmsg.DescribeCluster, "DescribeCluster", 0, 2, typed(runDescribeCluster),
		i8, i8.from(1), i8.from(2)),
	serve(kmsg.DescribeProducers, "DescribeProducers", 0, 0, typed(runDescribeProducers),
		array(str, i32s)),
	serve(kmsg.DescribeTransactions, "DescribeTransactions", 0, 0, typed(runDescribeTransactions),
		strs),
	serve(kmsg.ListTransactions, "ListTransactions", 0, 2, typed(runListTransactions),
		strs, i64s, i64.from(1), nullStr.from(2)),
	serve(kmsg.ConsumerGroupHeartbeat, "ConsumerGroupHeartbeat", 0, 1, typed(runConsumerGroupHeartbeat),
		str, str, i32, nullStr, nullStr, i32, nullStrs, nullStr.from(1), nullStr, nullArray(uuid, i32s)),
	serve(kmsg.ConsumerGroupDescribe, "ConsumerGroupDescribe", 0, 1, typed(runConsumerGroupDescribe),
		strs, i8),
	serve(kmsg.ListConfigResources, "ListConfigResources", 0, 1, typed(runListConfigResources),
		blob.from(1)), // with compact lengths, an array of int8 has the same encoding as bytes
	serve(kmsg.DescribeTopicPartitions, "DescribeTopicPartitions", 0, 0, runDescribeTopicPartitions,
		array(str), i32, nullStruct(str, i32)),
	serve(kmsg.ShareGroupHeartbeat, "ShareGroupHeartbeat", 1, 1, typed(runShareGroupHeartbeat),
		str, str, i32, nullStr, nullStrs),
	serve(kmsg.ShareGroupDescribe, "ShareGroupDescribe", 1, 1, typed(runShareGroupDescribe),
		strs, i8),
	serve(kmsg.ShareFetch, "ShareFetch", 1, 2, nil,
		nullStr, nullStr, i32, i32, i32, i32, i32, i32, i8.from(2), i8.from(2),
		array(uuid, array(i32, array(i64, i64, blob))), array(uuid, i32s)),
	serve(kmsg.ShareAcknowledge, "ShareAcknowledge", 1, 2, typed(runShareAcknowledge),
		nullStr, nullStr, i32, i8.from(2), array(uuid, array(i32, array(i64, i64, blob)))),
	serve(kmsg.DescribeShareGroupOffsets, "DescribeShareGroupOffsets", 0, 1, typed(runDescribeShareGroupOffsets),
		array(str, nullArray(str, i32s))),
	serve(kmsg.AlterShareGroupOffsets, "AlterShareGroupOffsets", 0, 0, typed(runAlterShareGroupOffsets),
		str, array(str, array(i32, i64))),
	serve(kmsg.DeleteShareGroupOffsets, "DeleteShareGroupOffsets", 0, 0, typed(runDeleteShareGroupOffsets),
		str, array(str)),
}

// api describes one supported Kafka API.
type api struct {
	key  kmsg.Key
	name string
	// min and max are the supported versions. They match Kafka 4.4, because clients break on combinations that no
	// real Kafka has. A test checks every row.
	min, max int16
	// flexibleMin is the first version with compact lengths and tags.
	flexibleMin int16
	// run is nil for Produce, Fetch and ShareFetch, which conn.go handles separately.
	run   handler
	shape []field
	needs needs
}

// serve returns a row of apiTable. It panics unless the API has a row in permissions.
func serve(key kmsg.Key, name string, oldest, newest int16, run handler, shape ...field) api {
	row, ok := permissions[key]
	if !ok {
		panic("kafka: add " + name + " to the table in permissions.go")
	}
	a := api{key: key, name: name, min: oldest, max: newest, flexibleMin: oldest, run: run, shape: shape, needs: row}
	for a.flexibleMin <= newest && !a.newRequest(a.flexibleMin).IsFlexible() {
		a.flexibleMin++
	}
	return a
}

// handler responds to a request. An error closes the connection.
type handler func(*call, kmsg.Request) (kmsg.Response, error)

// typed returns a handler that lets fill complete an empty response of the request's version.
func typed[Req kmsg.Request, Resp kmsg.Response](fill func(*call, Req, Resp)) handler {
	return func(c *call, req kmsg.Request) (kmsg.Response, error) {
		resp := req.ResponseKind()
		fill(c, req.(Req), resp.(Resp))
		return resp, nil
	}
}

// advertisedMin returns min, except for Produce. librdkafka up to 2.0 silently disables compression unless the server
// advertises Produce v0. Versions 0 to 2 are still rejected, as in Kafka 4.
func (a *api) advertisedMin() int16 {
	if a.key == kmsg.Produce {
		return 0
	}
	return a.min
}

// parks reports whether the request waits for other clients. Such a request releases its share of the work budget
// after decoding, or a few of them could block all other requests. In return it has a low element limit.
func (a *api) parks() bool { return a.key == kmsg.JoinGroup || a.key == kmsg.SyncGroup }

// elementLimit returns the maximum number of array elements in a request.
func (a *api) elementLimit() int {
	switch a.key {
	case kmsg.JoinGroup:
		return 64 // assignment protocols of one member
	case kmsg.SyncGroup:
		return fsm.MaxGroupMembers
	}
	return maxElements
}

// api returns the API with the given key, or nil if it is not supported.
func (s *Server) api(key kmsg.Key) *api {
	for i := range s.apis {
		if s.apis[i].key == key {
			return &s.apis[i]
		}
	}
	return nil
}

// newRequest returns an empty request of the given version.
func (a *api) newRequest(version int16) kmsg.Request {
	req := a.key.Request()
	req.SetVersion(version)
	return req
}
