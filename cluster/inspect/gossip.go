package inspect

import (
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func localGossipFault(f meta.GossipFault) adminapi.LocalGossipFault {
	return adminapi.LocalGossipFault{Node: string(f.Node), Address: f.Address, UDP: f.UDP, TCP: f.TCP, Reason: f.Reason}
}
