package transport

import (
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/peerpb/peerpbconnect"
)

// Access says which nodes may make a call, or open a stream or a Raft connection. With TLS, all need a node
// certificate of the cluster's authority.
type Access uint8

const (
	// AccessAny accepts every node, also one that does not belong to a cluster yet: it uses such calls to find or join
	// one.
	AccessAny Access = iota + 1
	// AccessRaft accepts the servers of the Raft group.
	AccessRaft
	// AccessMember accepts registered nodes.
	AccessMember
	// AccessTransfer accepts registered nodes on the transfer allowlist.
	AccessTransfer
)

// access lists everything that a node can request on the peer port. Requests that are not listed are refused.
var access = map[string]Access{
	peerpbconnect.PeerServiceIdentifyProcedure: AccessAny,
	peerpbconnect.PeerServicePledgeProcedure:   AccessAny,
	peerpbconnect.PeerServiceJoinProcedure:     AccessAny,

	peerpb.Purpose_PURPOSE_RAFT.String(): AccessRaft,

	peerpb.Purpose_PURPOSE_HEARTBEAT.String():           AccessMember,
	peerpb.Purpose_PURPOSE_REPLICATION.String():         AccessMember,
	peerpbconnect.PeerServiceProposeProcedure:           AccessMember,
	peerpbconnect.PeerServiceReadIndexProcedure:         AccessMember,
	peerpbconnect.PeerServiceFenceProcedure:             AccessMember,
	peerpbconnect.PeerServiceLogEndsProcedure:           AccessMember,
	peerpbconnect.PeerServiceReadLogProcedure:           AccessMember,
	peerpbconnect.PeerServicePrepareCompactionProcedure: AccessMember,
	peerpbconnect.PeerServiceTransferLeaseProcedure:     AccessMember,
	peerpbconnect.PeerServiceWatermarksProcedure:        AccessMember,

	peerpbconnect.RepairServiceSealTailProcedure:     AccessTransfer,
	peerpbconnect.RepairServiceListSealedProcedure:   AccessTransfer,
	peerpbconnect.RepairServiceReportDamageProcedure: AccessTransfer,
	segmentPrefix: AccessTransfer,
}
