package fsm

import (
	"encoding/binary"
	"fmt"
)

// Op is the number of a command on the wire. Numbers are only ever appended, never reused.
type Op uint16

// The commands. Each struct documents its own contract.
const (
	OpBootstrapCluster    Op = 1
	OpRegisterNode        Op = 2
	OpAdmitPending        Op = 3
	OpUpdateNode          Op = 4
	OpCreateTopic         Op = 5
	OpDeleteTopic         Op = 6
	OpCreateRanges        Op = 7
	OpAlterTopicConfig    Op = 8
	OpGrantLeases         Op = 9
	OpStartEpochs         Op = 10
	OpReleaseLeases       Op = 11
	OpReportFloors        Op = 12
	OpMoveLogStart        Op = 13
	OpRegisterSegment     Op = 14
	OpChangeReplicas      Op = 15
	OpMarkReplicasLost    Op = 16
	OpAllocateProducerIDs Op = 17
	OpSetFeatureLevel     Op = 18
	OpFillHoles           Op = 19
	OpUpdateRepairs       Op = 20
	OpCancelRepairs       Op = 21
	OpSetHeal             Op = 22
	OpRemoveNode          Op = 23
	OpRecoverRange        Op = 24
	OpGrantCoordinators   Op = 25
	OpReleaseCoordinators Op = 26
	OpUpdateGroups        Op = 27
	OpSetTargets          Op = 28
	OpAlterClientQuotas   Op = 29
	OpDropClaim           Op = 30
	OpLimitSealTimes      Op = 31
	OpSetBalance          Op = 32
	OpCompactSegments     Op = 33
	OpAlterGroupConfig    Op = 34
	OpAdoptSegment        Op = 35
)

// commandType is one row of the table of commands.
type commandType struct {
	op    Op
	name  string
	since Level
	// empty returns a new command to decode into.
	empty func() Command
}

// commands is the table of all commands. It is never written to.
var commands = [...]commandType{
	{OpBootstrapCluster, "BootstrapCluster", 1, func() Command { return new(BootstrapCluster) }},
	{OpRegisterNode, "RegisterNode", 1, func() Command { return new(RegisterNode) }},
	{OpAdmitPending, "AdmitPending", 1, func() Command { return new(AdmitPending) }},
	{OpUpdateNode, "UpdateNode", 1, func() Command { return new(UpdateNode) }},
	{OpCreateTopic, "CreateTopic", 1, func() Command { return new(CreateTopic) }},
	{OpDeleteTopic, "DeleteTopic", 1, func() Command { return new(DeleteTopic) }},
	{OpCreateRanges, "CreateRanges", 1, func() Command { return new(CreateRanges) }},
	{OpAlterTopicConfig, "AlterTopicConfig", 1, func() Command { return new(AlterTopicConfig) }},
	{OpGrantLeases, "GrantLeases", 1, func() Command { return new(GrantLeases) }},
	{OpStartEpochs, "StartEpochs", 1, func() Command { return new(StartEpochs) }},
	{OpReleaseLeases, "ReleaseLeases", 1, func() Command { return new(ReleaseLeases) }},
	{OpReportFloors, "ReportFloors", 1, func() Command { return new(ReportFloors) }},
	{OpMoveLogStart, "MoveLogStart", 1, func() Command { return new(MoveLogStart) }},
	{OpRegisterSegment, "RegisterSegment", 1, func() Command { return new(RegisterSegment) }},
	{OpChangeReplicas, "ChangeReplicas", 1, func() Command { return new(ChangeReplicas) }},
	{OpMarkReplicasLost, "MarkReplicasLost", 1, func() Command { return new(MarkReplicasLost) }},
	{OpAllocateProducerIDs, "AllocateProducerIDs", 1, func() Command { return new(AllocateProducerIDs) }},
	{OpSetFeatureLevel, "SetFeatureLevel", 1, func() Command { return new(SetFeatureLevel) }},
	{OpFillHoles, "FillHoles", 1, func() Command { return new(FillHoles) }},
	{OpUpdateRepairs, "UpdateRepairs", 1, func() Command { return new(UpdateRepairs) }},
	{OpCancelRepairs, "CancelRepairs", 1, func() Command { return new(CancelRepairs) }},
	{OpSetHeal, "SetHeal", 1, func() Command { return new(SetHeal) }},
	{OpRemoveNode, "RemoveNode", 1, func() Command { return new(RemoveNode) }},
	{OpRecoverRange, "RecoverRange", 1, func() Command { return new(RecoverRange) }},
	{OpGrantCoordinators, "GrantCoordinators", 1, func() Command { return new(GrantCoordinators) }},
	{OpReleaseCoordinators, "ReleaseCoordinators", 1, func() Command { return new(ReleaseCoordinators) }},
	{OpUpdateGroups, "UpdateGroups", 1, func() Command { return new(UpdateGroups) }},
	{OpSetTargets, "SetTargets", 1, func() Command { return new(SetTargets) }},
	{OpAlterClientQuotas, "AlterClientQuotas", 1, func() Command { return new(AlterClientQuotas) }},
	{OpDropClaim, "DropClaim", 1, func() Command { return new(DropClaim) }},
	{OpLimitSealTimes, "LimitSealTimes", 1, func() Command { return new(LimitSealTimes) }},
	{OpSetBalance, "SetBalance", 1, func() Command { return new(SetBalance) }},
	{OpCompactSegments, "CompactSegments", 1, func() Command { return new(CompactSegments) }},
	{OpAlterGroupConfig, "AlterGroupConfig", 1, func() Command { return new(AlterGroupConfig) }},
	{OpAdoptSegment, "AdoptSegment", 1, func() Command { return new(AdoptSegment) }},
}

func lookup(op Op) (commandType, bool) {
	if op == 0 || int(op) > len(commands) {
		return commandType{}, false
	}
	return commands[op-1], true // a test checks that ops are in order
}

// String names the command.
func (op Op) String() string {
	if t, ok := lookup(op); ok {
		return t.name
	}
	return fmt.Sprintf("op %d", uint16(op))
}

// Since is the feature level from which the command may be proposed; 0 for an unknown op.
func (op Op) Since() Level {
	t, _ := lookup(op)
	return t.since
}

// Command is one change of the state machine. The implementations are the structs of this package, used as pointers:
// &GrantLeases{…}.
type Command interface {
	// Op is the number on the wire.
	Op() Op
	// Check checks the form of the command alone: limits and missing fields. It returns a *Refusal with CodeInvalid or
	// CodeLimit.
	Check() error

	// apply checks the command against the state and then changes the state. A refused command or item changes nothing.
	// It is called only after Check has passed.
	apply(tx *tx) Outcome
}

// The wire form of a command:
//
//	byte 0      format, 2
//	bytes 1-2   op, big endian
//	bytes 3-    the struct of that op in CBOR (codec.go)
const (
	commandFormat = 2
	commandHeader = 3
	// MaxCommand is the longest encoded command in bytes.
	MaxCommand = 8 << 20
)

// Encode calls Check and returns the wire form of a command. The error is a *Refusal.
func Encode(cmd Command) ([]byte, error) {
	if err := cmd.Check(); err != nil {
		return nil, err
	}
	body, err := encoder.Marshal(cmd)
	if err != nil {
		return nil, refusef(CodeInvalid, "encode %s: %v", cmd.Op(), err)
	}
	b := append(binary.BigEndian.AppendUint16([]byte{commandFormat}, uint16(cmd.Op())), body...)
	if len(b) > MaxCommand {
		return nil, refusef(CodeLimit, "%s has %d bytes, at most %d: propose fewer items per command", cmd.Op(), len(b),
			MaxCommand)
	}
	return b, nil
}

// Decode reads what Encode wrote. It refuses an unknown format or op, values out of range, and fields that this build
// does not know: applying a command without them would make the nodes diverge. It does not call Check. The command
// does not alias b.
func Decode(b []byte) (Command, error) {
	if len(b) < commandHeader || len(b) > MaxCommand {
		return nil, fmt.Errorf("command has %d bytes: must be %d to %d", len(b), commandHeader, MaxCommand)
	}
	if b[0] != commandFormat {
		return nil, fmt.Errorf("command format %d: this build reads format %d", b[0], commandFormat)
	}
	op := Op(binary.BigEndian.Uint16(b[1:]))
	t, ok := lookup(op)
	if !ok {
		return nil, fmt.Errorf("unknown command, op %d: this build knows ops up to %d", op, len(commands))
	}
	cmd := t.empty()
	if err := unmarshal(b[commandHeader:], cmd); err != nil {
		return nil, fmt.Errorf("%s: %w", t.name, err)
	}
	return cmd, nil
}

// CheckProposal checks before a proposal whether the cluster can accept the command: its feature level and its form. A
// command that some node does not understand must never be committed. The error is a *Refusal.
func (s *State) CheckProposal(cmd Command) error {
	if r := s.admits(cmd); r != nil {
		return r
	}
	return nil
}

func (s *State) admits(cmd Command) *Refusal {
	op := cmd.Op()
	if s.cluster.ID.IsZero() {
		if op != OpBootstrapCluster {
			return refusef(CodeNotBootstrapped, "%s: the cluster is not bootstrapped yet", op)
		}
	} else if since := op.Since(); since > s.cluster.Level {
		return refusef(CodeLevel,
			"%s needs feature level %d, but the cluster is at %d: upgrade every node, then raise the level", op, since,
			s.cluster.Level)
	}
	return asRefusal(cmd.Check())
}

// Fault is the panic of a node that cannot continue: it cannot read a committed command, or does not understand it.
// Skipping the command would make its state diverge from that of the other nodes.
type Fault struct {
	Index uint64
	Err   error
}

// Error implements error.
func (f *Fault) Error() string {
	return fmt.Sprintf("state machine stopped at index %d: %v; run a build that understands this cluster's feature level",
		f.Index, f.Err)
}

// Unwrap returns the cause.
func (f *Fault) Unwrap() error { return f.Err }
