package fsm

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/vtop-log/vtop/internal/feature"
)

// Op is the number of a command on the wire. Numbers are only ever appended, never reused.
type Op uint16

// commands is the table of all commands by op, with the feature that added each one. Each struct documents its
// own contract. The table is never written to.
var commands = map[Op]commandType{
	1:  {reflect.TypeFor[BootstrapCluster](), feature.Base},
	2:  {reflect.TypeFor[RegisterNode](), feature.Base},
	3:  {reflect.TypeFor[AdmitPending](), feature.Base},
	4:  {reflect.TypeFor[UpdateNode](), feature.Base},
	5:  {reflect.TypeFor[CreateTopic](), feature.Base},
	6:  {reflect.TypeFor[DeleteTopic](), feature.Base},
	7:  {reflect.TypeFor[CreateRanges](), feature.Base},
	8:  {reflect.TypeFor[AlterTopicConfig](), feature.Base},
	9:  {reflect.TypeFor[GrantLeases](), feature.Base},
	10: {reflect.TypeFor[StartEpochs](), feature.Base},
	11: {reflect.TypeFor[ReleaseLeases](), feature.Base},
	12: {reflect.TypeFor[ReportFloors](), feature.Base},
	13: {reflect.TypeFor[MoveLogStart](), feature.Base},
	14: {reflect.TypeFor[RegisterSegment](), feature.Base},
	15: {reflect.TypeFor[ChangeReplicas](), feature.Base},
	16: {reflect.TypeFor[MarkReplicasLost](), feature.Base},
	17: {reflect.TypeFor[AllocateProducerIDs](), feature.Base},
	18: {reflect.TypeFor[SetFeatureLevel](), feature.Base},
	19: {reflect.TypeFor[FillHoles](), feature.Base},
	20: {reflect.TypeFor[UpdateRepairs](), feature.Base},
	21: {reflect.TypeFor[CancelRepairs](), feature.Base},
	22: {reflect.TypeFor[SetHeal](), feature.Base},
	23: {reflect.TypeFor[RemoveNode](), feature.Base},
	24: {reflect.TypeFor[RecoverRange](), feature.Base},
	25: {reflect.TypeFor[GrantCoordinators](), feature.Base},
	26: {reflect.TypeFor[ReleaseCoordinators](), feature.Base},
	27: {reflect.TypeFor[UpdateGroups](), feature.Base},
	28: {reflect.TypeFor[SetTargets](), feature.Base},
	29: {reflect.TypeFor[AlterClientQuotas](), feature.Base},
	30: {reflect.TypeFor[DropClaim](), feature.Base},
	31: {reflect.TypeFor[LimitSealTimes](), feature.Base},
	32: {reflect.TypeFor[SetBalance](), feature.Base},
	33: {reflect.TypeFor[CompactSegments](), feature.Base},
	34: {reflect.TypeFor[AlterGroupConfig](), feature.Base},
	35: {reflect.TypeFor[AdoptSegment](), feature.Base},
	36: {reflect.TypeFor[AlterUsers](), feature.Base},
	37: {reflect.TypeFor[AlterACLs](), feature.Base},
	38: {reflect.TypeFor[SetACLMode](), feature.Base},
	39: {reflect.TypeFor[ShowOffsetsTopic](), feature.ShownOffsetsTopic},
}

// commandType is one row of the table of commands.
type commandType struct {
	typ   reflect.Type
	since feature.Feature
}

// OpOf returns the number of a command on the wire.
func OpOf(cmd Command) Op {
	typ := reflect.TypeOf(cmd).Elem()
	for op, row := range commands { // the map order does not matter: each type is in the table once
		if row.typ == typ {
			return op
		}
	}
	panic(fmt.Sprintf("%s is not in the table of commands", typ))
}

// String names the command.
func (op Op) String() string {
	if row, ok := commands[op]; ok {
		return row.typ.Name()
	}
	return fmt.Sprintf("op %d", uint16(op))
}

// Command is one change of the state machine. The implementations are the structs of this package, used as pointers:
// &GrantLeases{…}.
type Command interface {
	// check reports the errors in the form of the command to s.
	check(s *shape)
	// apply checks the command against the state and then changes the state. A refused command or item changes nothing.
	// It is called only after Check has passed.
	apply(tx *tx) Outcome
}

// Check checks the form of a command alone: limits and missing fields. It returns a *Refusal with CodeInvalid or
// CodeLimit.
func Check(cmd Command) error {
	var s shape
	cmd.check(&s)
	return s.err()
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
	if err := Check(cmd); err != nil {
		return nil, err
	}
	op := OpOf(cmd)
	body, err := encoder.Marshal(cmd)
	if err != nil {
		return nil, refusef(CodeInvalid, "encode %s: %v", op, err)
	}
	b := append(binary.BigEndian.AppendUint16([]byte{commandFormat}, uint16(op)), body...)
	if len(b) > MaxCommand {
		return nil, refusef(CodeLimit, "%s has %d bytes, at most %d: propose fewer items per command", op, len(b),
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
	if b[0] > commandFormat {
		return nil, fmt.Errorf("the command %w", feature.NewerFormat(uint32(b[0]), commandFormat))
	}
	if b[0] != commandFormat {
		return nil, fmt.Errorf("command format %d: this build reads format %d", b[0], commandFormat)
	}
	op := Op(binary.BigEndian.Uint16(b[1:]))
	row, ok := commands[op]
	if !ok {
		return nil, fmt.Errorf("unknown command: %w",
			&feature.NewerError{What: "op", Found: uint32(op), Supported: uint32(len(commands))})
	}
	cmd := reflect.New(row.typ).Interface().(Command)
	if err := unmarshal(b[commandHeader:], cmd); err != nil {
		return nil, fmt.Errorf("%s: %w", op, err)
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
	if s.cluster.ID.IsZero() {
		if _, ok := cmd.(*BootstrapCluster); !ok {
			return refusef(CodeNotBootstrapped, "%s: the cluster is not bootstrapped yet", OpOf(cmd))
		}
	} else if r := checkLevel(cmd, s.cluster.Level); r != nil {
		return r
	}
	var form shape
	cmd.check(&form)
	return form.bad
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
