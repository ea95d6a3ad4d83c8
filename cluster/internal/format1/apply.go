package format1

import (
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// A command is the format as a u8, the op as a u16, and the protobuf message of that op.
const (
	format        = 1
	commandHeader = 3
	opBootstrap   = 1
)

// commands has the rule of each op.
var commands = map[uint16]func(s *State, body []byte) error{
	1:  decoding((*State).bootstrapCluster),
	2:  decoding((*State).registerNode),
	3:  decoding((*State).admitPending),
	4:  decoding((*State).updateNode),
	5:  decoding((*State).createTopic),
	6:  decoding((*State).deleteTopic),
	7:  decoding((*State).createRanges),
	8:  decoding((*State).alterTopicConfig),
	9:  decoding((*State).grantLeases),
	10: decoding((*State).startEpochs),
	11: decoding((*State).releaseLeases),
	12: decoding((*State).reportFloors),
	13: decoding((*State).moveLogStart),
	14: decoding((*State).registerSegment),
	15: decoding((*State).changeReplicas),
	16: decoding((*State).markReplicasLost),
	17: decoding((*State).allocateProducerIDs),
	18: decoding(func(*State, *pb.SetFeatureLevel) {}), // format 1 has only one level
	19: decoding((*State).submitRepairs),
	20: decoding((*State).updateRepairs),
	21: decoding((*State).cancelRepairs),
	22: decoding((*State).setHeal),
	23: decoding((*State).removeNode),
	24: decoding((*State).recoverRange),
	25: decoding((*State).grantCoordinators),
	26: decoding((*State).releaseCoordinators),
	27: decoding((*State).updateGroups),
	28: decoding((*State).setPreferred),
	29: decoding((*State).alterClientQuotas),
}

// decoding returns a function that decodes a message and calls use with it.
func decoding[T any, M interface {
	*T
	proto.Message
}](use func(*State, M)) func(*State, []byte) error {
	return func(s *State, body []byte) error {
		m := M(new(T))
		if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, m); err != nil {
			return err
		}
		if proto.Size(m) != len(body) {
			return errors.New("the message has unknown or repeated fields")
		}
		use(s, m)
		return nil
	}
}

// IsCommand reports whether the data of a Raft entry is a command of format 1.
func IsCommand(data []byte) bool { return len(data) > 0 && data[0] == format }

// Apply applies the command at a Raft index. After an error, the state must not be used.
func (s *State) Apply(index uint64, data []byte) error {
	if !IsCommand(data) || len(data) < commandHeader {
		return fmt.Errorf("entry %d: its %d bytes are not a command of format %d", index, len(data), format)
	}
	op := binary.BigEndian.Uint16(data[1:])
	rule, known := commands[op]
	if !known {
		return fmt.Errorf("entry %d: unknown op %d: format %d has ops 1 to %d", index, op, format, len(commands))
	}
	s.cluster.Index = index
	if len(s.cluster.Id) == 0 && op != opBootstrap {
		return nil
	}
	if err := rule(s, data[commandHeader:]); err != nil {
		return fmt.Errorf("entry %d: op %d of format %d: %w", index, op, format, err)
	}
	return nil
}
