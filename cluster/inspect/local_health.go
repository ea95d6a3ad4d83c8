package inspect

import (
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func localGossipFault(f meta.GossipFault) adminapi.LocalGossipFault {
	return adminapi.LocalGossipFault{Node: string(f.Node), Address: f.Address, UDP: f.UDP, TCP: f.TCP, Reason: f.Reason}
}

func localBalancing(b controller.Balancing) *adminapi.LocalBalancing {
	out := &adminapi.LocalBalancing{Blocked: b.Blocked, NextMS: b.Next.Milliseconds(), Retrying: b.Retrying,
		HomeAfterMS: b.HomeAfter.Milliseconds(), SettlingMS: map[string]int64{}}
	for node, left := range b.Settling {
		out.SettlingMS[string(node)] = left.Milliseconds()
	}
	return out
}
