// Package transport connects the nodes. All traffic between them uses one TCP port, which Listen opens.
//
// A Mux serves three kinds of connections on that port. It distinguishes them by ALPN with TLS, and by the first
// eight bytes without. Raft connections go to RaftLayer, which cluster/meta wraps as a raft.StreamLayer. Streams,
// for replication and heartbeats, go to the function registered with HandleStream. Everything else is HTTP/1.1 and
// makes one of the calls in calls.go (Call.Handle, Call.Call). Sealed segments are HTTP resources that can be read in
// parts, by nodes on the transfer allowlist (Options.AllowTransfer, SegmentHandler, Client.FetchRange). To call other
// nodes, use a Client. Its embedded Dialer opens streams.
//
// Every connection and every call names the sender with its cluster, generation and incarnation, and the node that it
// is for (Self, Caller, Target). The receiver refuses a mismatch with an error that names both sides, so that two
// clusters never mix. With TLS, the name must be the one in the peer's certificate (tlsid).
//
// Errors keep their identity: errors.Is with the errors of vtop and of this package works on both sides.
//
// This package does not interpret the data: it keeps no state of ranges or leases, retries nothing and looks up no
// addresses. All lengths have a limit, and memory grows with the data that has arrived, not with the announced length.
package transport
