package migrate

import (
	"encoding/json"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
)

// Peers is what a directory of format 1 knows about the other nodes.
type Peers struct {
	// Cluster is zero if the node has not joined one.
	Cluster vtop.ClusterID
	// Addresses has peer addresses, with repeats. It may include the node's own.
	Addresses []string
}

// peers skips the files that it can't read: the node reports those when it starts.
func (d Dir) peers(metadata *raftState) (p Peers) {
	var known struct {
		Cluster string `json:"cluster_id"`
		Peers   []struct {
			Addresses struct{ Peer string }
		}
	}
	for _, name := range []string{clusterFile, peersFile} {
		data, _ := d.read(d.path(metaDir, name), codec.MaxFile)
		_ = json.Unmarshal(data, &known)
	}
	p.Cluster, _ = vtop.ParseUUID(known.Cluster)
	for _, peer := range known.Peers {
		p.Addresses = append(p.Addresses, peer.Addresses.Peer)
	}
	for _, server := range metadata.servers().Servers {
		p.Addresses = append(p.Addresses, hostPort(server.Address))
	}
	return p
}
