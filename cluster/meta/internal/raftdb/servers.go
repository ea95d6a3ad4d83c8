package raftdb

import (
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// ServerName returns the node name in a server id; empty if the id does not have the format of Open.
func ServerName(id raft.ServerID) vtop.NodeName {
	name, _, ok := cutLast(string(id), '/')
	if !ok {
		return ""
	}
	return vtop.NodeName(name)
}

func cutLast(s string, sep byte) (before, after string, ok bool) {
	if i := strings.LastIndexByte(s, sep); i >= 0 {
		return s[:i], s[i+1:], true
	}
	return s, "", false
}

// ServerAddress returns the address under which Raft stores and dials a server. It includes the server id, so
// that no other server answers. Raft also requires unique addresses, although two servers may have had the same
// host and port at different times.
func ServerAddress(id raft.ServerID, addr string) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + addr)
}

// TargetOf is the reverse of ServerAddress.
func TargetOf(address raft.ServerAddress) (transport.Target, bool) {
	id, addr, ok := cutLast(string(address), '@')
	return transport.Target{Name: ServerName(raft.ServerID(id)), Addr: addr, Server: id}, ok
}

// VotersOf returns the voters among servers, in a new slice.
func VotersOf(servers []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}
