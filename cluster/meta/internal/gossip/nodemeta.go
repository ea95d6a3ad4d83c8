package gossip

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop"
)

// NodeMeta is a node's description of itself in gossip. It is sufficient to find the node, but grants no rights.
//
//	byte     version (1)
//	16 bytes storage id
//	8 bytes  incarnation, big endian
//	3 times  length byte, then that many bytes: name, Raft server id, peer address
//
// memberlist panics if it exceeds 512 bytes, so the length is checked at the start of the node.
type NodeMeta struct {
	Name        vtop.NodeName
	Storage     vtop.StorageID
	Incarnation vtop.Incarnation
	ServerID    string
	Peer        string
}

const (
	nodeMetaVersion = 1
	nodeMetaFixed   = 1 + 16 + 8
)

// member returns the node's name in memberlist. It is different for each start of each data directory.
func (m NodeMeta) member() string {
	return fmt.Sprintf("%s/%s/%d", m.Name, m.Storage.String()[:8], m.Incarnation)
}

// Encode fails if the description is too long for memberlist.
func (m NodeMeta) Encode() ([]byte, error) {
	out := make([]byte, 0, nodeMetaFixed+3+len(m.Name)+len(m.ServerID)+len(m.Peer))
	out = append(out, nodeMetaVersion)
	out = append(out, m.Storage[:]...)
	out = binary.BigEndian.AppendUint64(out, uint64(m.Incarnation))
	for _, s := range []string{string(m.Name), m.ServerID, m.Peer} {
		if len(s) > 255 {
			return nil, fmt.Errorf("gossip: %q has %d bytes, at most 255 are allowed", s, len(s))
		}
		out = append(out, byte(len(s)))
		out = append(out, s...)
	}
	if len(out) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("gossip: name %q and peer address %q need %d bytes with the ids, at most %d are allowed: "+
			"use shorter ones",
			m.Name, m.Peer, len(out), memberlist.MetaMaxSize)
	}
	return out, nil
}

func decodeNodeMeta(raw []byte) (NodeMeta, error) {
	var m NodeMeta
	if len(raw) < nodeMetaFixed || len(raw) > memberlist.MetaMaxSize {
		return m, fmt.Errorf("gossip: meta of %d bytes, want %d to %d", len(raw), nodeMetaFixed, memberlist.MetaMaxSize)
	}
	if raw[0] != nodeMetaVersion {
		return m, fmt.Errorf("gossip: meta of version %d, but this binary supports %d", raw[0], nodeMetaVersion)
	}
	copy(m.Storage[:], raw[1:17])
	m.Incarnation = vtop.Incarnation(binary.BigEndian.Uint64(raw[17:25]))
	rest := raw[nodeMetaFixed:]
	var texts [3]string
	for i := range texts {
		if len(rest) < 1 || len(rest) < 1+int(rest[0]) {
			return NodeMeta{}, fmt.Errorf("gossip: meta is cut short")
		}
		texts[i] = string(rest[1 : 1+int(rest[0])])
		rest = rest[1+int(rest[0]):]
	}
	m.Name, m.ServerID, m.Peer = vtop.NodeName(texts[0]), texts[1], texts[2]
	if m.Name == "" {
		return NodeMeta{}, fmt.Errorf("gossip: meta without a name")
	}
	return m, nil
}
