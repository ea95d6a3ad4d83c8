package group

import (
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// StoredMembers returns the members of a group, of either protocol, from the applied state. So every node can
// answer it. The assignments of the classic protocol are decoded if they have the format of consumers; others are
// left out.
func StoredMembers(st *fsm.State, id string) (out []ConsumerMemberDescription) {
	g, ok := st.Group(id)
	if !ok {
		return nil
	}
	for m := range st.Members(id) {
		d := ConsumerMemberDescription{
			ID: m.ID, InstanceID: m.InstanceID, Rack: m.Rack, ClientID: m.ClientID, ClientHost: m.ClientHost,
			Epoch: m.Epoch, Rebalance: time.Duration(m.RebalanceTimeoutMS) * time.Millisecond,
		}
		if g.Kind != fsm.GroupClassic {
			if c, err := loadConsumerMember(m); err == nil {
				d.Topics, d.Regex = c.subscription.names, c.subscription.pattern
				d.Assigned, d.Revoking, d.Target = c.assigned, c.revoking, c.target
			}
		} else {
			d.Epoch = g.Epoch
			d.Assigned, _ = decodeAssignment(st, seesAll, "", m.Assignment)
		}
		out = append(out, d)
	}
	return out
}
