package transport

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// The calls between nodes. The services in peerpb describe what each of them does.
var (
	// Nodes without a cluster also make and answer these three. The target of Identify may have no name.
	Identify = newCall(Method{path: peerService + "Identify", name: "identify", access: AccessAny}, checkIdentify)
	Pledge   = newCall[peerpb.PledgeRequest, peerpb.PledgeResponse](
		Method{path: peerService + "Pledge", name: "pledge", access: AccessAny}, nil)
	Join = newCall[peerpb.JoinRequest, peerpb.JoinResponse](
		Method{path: peerService + "Join", name: "join", access: AccessAny}, nil)

	Propose = newCall[peerpb.ProposeRequest, peerpb.ProposeResponse](
		Method{path: peerService + "Propose", name: "propose", access: AccessMember, maxRequest: MaxMessage}, nil)
	ReadIndex = newCall[peerpb.ReadIndexRequest, peerpb.ReadIndexResponse](
		Method{path: peerService + "ReadIndex", name: "read index", access: AccessMember}, nil)
	TransferLease = newCall[peerpb.TransferLeaseRequest, peerpb.TransferLeaseResponse](
		Method{path: peerService + "TransferLease", name: "transfer lease", access: AccessMember}, nil)
	PauseWrites = newCall[peerpb.PauseWritesRequest, peerpb.PauseWritesResponse](
		Method{path: peerService + "PauseWrites", name: "pause writes", access: AccessMember}, nil)
	AnnounceGrants = newCall[peerpb.AnnounceGrantsRequest, peerpb.AnnounceGrantsResponse](
		Method{path: peerService + "AnnounceGrants", name: "announce grants", access: AccessMember}, nil)
	WaitApplied = newCall[peerpb.WaitAppliedRequest, peerpb.WaitAppliedResponse](
		Method{path: peerService + "WaitApplied", name: "wait applied", access: AccessMember}, nil)
	// AppendAudit may be repeated with the same batch after any error: the leader recognizes a duplicate.
	AppendAudit = newCall[peerpb.AppendAuditRequest, peerpb.AppendAuditResponse](
		Method{path: peerService + "AppendAudit", name: "append audit events", access: AccessMember, bulk: true}, nil)
	// AppendLetters writes its batch again if it is repeated.
	AppendLetters = newCall[peerpb.AppendLettersRequest, peerpb.AppendLettersResponse](
		Method{path: peerService + "AppendLetters", name: "append dead letters", access: AccessMember, bulk: true}, nil)
	FindStarts = newCall[peerpb.FindStartsRequest, peerpb.FindStartsResponse](
		Method{path: peerService + "FindStarts", name: "find starts", access: AccessMember}, nil)

	// Fence returns only after every promise in the response is durable (I6). If single ranges are refused, the results
	// say so. An error means that nothing was promised, or that this is unknown.
	Fence      = newCall(Method{path: peerService + "Fence", name: "fence", access: AccessMember}, checkFence)
	LogEnds    = newCall(Method{path: peerService + "LogEnds", name: "log ends", access: AccessMember}, checkLogEnds)
	Watermarks = newCall[peerpb.WatermarksRequest, peerpb.WatermarksResponse](
		Method{path: peerService + "Watermarks", name: "watermarks", access: AccessMember}, nil)
	// ReadLog returns batches that the caller must verify (I9).
	ReadLog = newCall[peerpb.ReadLogRequest, peerpb.ReadLogResponse](
		Method{path: peerService + "ReadLog", name: "read log", access: AccessMember, bulk: true}, nil)
	// PrepareCompaction answers "ready" only after every output of the round is durable (I1).
	PrepareCompaction = newCall[peerpb.PrepareCompactionRequest, peerpb.PrepareCompactionResponse](
		Method{path: peerService + "PrepareCompaction", name: "prepare compaction", access: AccessMember, bulk: true}, nil)

	// SealTail returns after everything below the returned end is committed, in the catalogue and durable on the leader.
	// Errors: vtop.ErrFenced, if nothing was changed; *NotCommittedError, if the tail was sealed, but nothing above the
	// high watermark was added to the catalogue; ErrNeverWritten. Decode the snapshot with SnapshotFrom.
	SealTail = newCall(
		Method{path: repairService + "SealTail", name: "seal tail", access: AccessTransfer, bulk: true}, checkSealTail)
	// ListSealed fails with vtop.ErrFenced unless the node leads the range.
	ListSealed = newCall[peerpb.ListSealedRequest, peerpb.ListSealedResponse](
		Method{path: repairService + "ListSealed", name: "list sealed segments", access: AccessTransfer, bulk: true}, nil)
	ReportDamage = newCall[peerpb.ReportDamageRequest, peerpb.ReportDamageResponse](
		Method{path: repairService + "ReportDamage", name: "report damage", access: AccessTransfer}, nil)

	// BackUp returns no record, and writes only to the receiver's own store. So every member may call it.
	BackUp = newCall[peerpb.BackUpRequest, peerpb.BackUpResponse](
		Method{path: peerService + "BackUp", name: "send a backup order", access: AccessMember, long: true}, nil)
	CheckStore = newCall[peerpb.CheckStoreRequest, peerpb.CheckStoreResponse](
		Method{path: peerService + "CheckStore", name: "send a store check", access: AccessMember}, nil)
	// Restore returns no record, and writes only replicas that the metadata has reserved for the running restore.
	Restore = newCall[peerpb.RestoreRequest, peerpb.RestoreResponse](
		Method{path: peerService + "Restore", name: "send a restore order", access: AccessMember, long: true}, nil)
)

const (
	peerService   = "/vtop.peer.v1.PeerService/"
	repairService = "/vtop.peer.v1.RepairService/"
)

func checkIdentify(from vtop.NodeName, _ *peerpb.IdentifyRequest, resp *peerpb.IdentifyResponse) error {
	if n := resp.GetNode(); n != nil && n.GetName() != string(from) {
		return refusef(ErrWrongNode, "it is node %q, but its response describes node %q", from, n.GetName())
	}
	return nil
}

func checkFence(_ vtop.NodeName, req *peerpb.FenceRequest, resp *peerpb.FenceResponse) error {
	return oneResultEach(len(req.GetItems()), len(resp.GetResults()))
}

func checkLogEnds(_ vtop.NodeName, req *peerpb.LogEndsRequest, resp *peerpb.LogEndsResponse) error {
	return oneResultEach(len(req.GetItems()), len(resp.GetResults()))
}

func oneResultEach(items, results int) error {
	if results != items {
		return refusef(ErrInvalid, "got %d results for %d requests", results, items)
	}
	return nil
}

func checkSealTail(_ vtop.NodeName, _ *peerpb.SealTailRequest, resp *peerpb.SealTailResponse) error {
	if resp.GetRecordsSealed() < 0 || resp.GetSealedEnd() != resp.GetSnapshot().GetSealedEnd() {
		return refusef(ErrInvalid, "it sealed %d records up to offset %d, but its snapshot ends at offset %d",
			resp.GetRecordsSealed(), resp.GetSealedEnd(), resp.GetSnapshot().GetSealedEnd())
	}
	return nil
}
