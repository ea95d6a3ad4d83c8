package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
)

// The versions of Kafka's record formats. The version of a key is also the type of the record. A value has the oldest
// version that can hold it, because monitoring tools skip versions that they don't know.
// Version 2 of a group only adds a timestamp, which the record also has, and Burrow 1.2 cannot read it.
const (
	offsetKeyVersion        = 1
	offsetValueVersion      = 3
	groupKeyVersion         = 2
	groupValueVersion       = 1
	staticGroupValueVersion = 3
)

// offsetsRecord returns an entry of the group log as a record of __consumer_offsets. A deleted key has no value.
func offsetsRecord(st *fsm.State, e *fsm.GroupLogEntry) batch.Record {
	rec := batch.Record{Timestamp: e.At}
	if e.Topic == "" {
		rec.Key = (&kmsg.GroupMetadataKey{Version: groupKeyVersion, Group: e.Group}).AppendTo(nil)
		if g, ok := st.Group(e.Group); ok {
			rec.Value = groupValue(st, g)
		}
		return rec
	}
	key := kmsg.OffsetCommitKey{Version: offsetKeyVersion, Group: e.Group, Topic: e.Topic, Partition: e.Index}
	rec.Key = key.AppendTo(nil)
	if o, ok := st.LoggedOffset(e.GroupLogKey); ok {
		rec.Value = offsetValue(o)
	}
	return rec
}

func offsetValue(o *fsm.GroupOffset) []byte {
	v := kmsg.OffsetCommitValue{Version: offsetValueVersion, Offset: int64(o.Offset), LeaderEpoch: -1,
		Metadata: o.Metadata, CommitTimestamp: o.CommittedAt}
	if o.LeaderEpoch != vtop.NoEpoch {
		v.LeaderEpoch = int32(o.LeaderEpoch)
	}
	return v.AppendTo(nil)
}

// groupValue encodes a group of either kind in the format of classic groups, which is the one that tools read.
func groupValue(st *fsm.State, g *fsm.Group) []byte {
	v := kmsg.GroupMetadataValue{Version: groupValueVersion, ProtocolType: g.ProtocolType, Generation: g.Epoch,
		Protocol: orNil(g.Protocol), Leader: orNil(g.Leader), CurrentStateTimestamp: g.UpdatedAt}
	room := fsm.MaxGroupBytes // for subscriptions, which the record cannot share: further members get an empty one
	for m := range st.Members(g.ID) {
		out := kmsg.GroupMetadataValueMember{MemberID: m.ID, InstanceID: orNil(m.InstanceID), ClientID: m.ClientID,
			ClientHost: m.ClientHost, RebalanceTimeoutMillis: m.RebalanceTimeoutMS, SessionTimeoutMillis: m.SessionTimeoutMS}
		if m.InstanceID != "" {
			v.Version = staticGroupValueVersion
		}
		if g.Kind == fsm.GroupClassic {
			out.Subscription, out.Assignment = loadMember(m).metadata(g.Protocol), m.Assignment
		} else if c, err := loadConsumerMember(m); err == nil {
			out.Subscription = (&kmsg.ConsumerMemberMetadata{Topics: c.subscription.names}).AppendTo(nil)
			out.Assignment = encodeAssignment(st, c.assigned)
		}
		if room -= len(out.Subscription); room < 0 {
			out.Subscription = new(kmsg.ConsumerMemberMetadata).AppendTo(nil)
		}
		v.Members = append(v.Members, out)
	}
	return v.AppendTo(nil)
}
