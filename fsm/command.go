package fsm

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// Op is the number of a command on the wire. Numbers are only ever appended, never reused.
type Op uint16

// commands is the table of all commands by op. Each struct documents its own contract. The rows have no field names,
// so a row that omits a column does not compile. The table is never written to.
var commands = map[Op]commandType{
	1:  {reflect.TypeFor[BootstrapCluster](), feature.Base, repeatHarmless, usesReserve},
	2:  {reflect.TypeFor[RegisterNode](), feature.Base, repeatHarmless, usesReserve},
	3:  {reflect.TypeFor[AdmitPending](), feature.Base, repeatHarmless, usesReserve},
	4:  {reflect.TypeFor[UpdateNode](), feature.Base, repeatHarmless, usesReserve},
	5:  {reflect.TypeFor[CreateTopic](), feature.Base, repeatHarmless, waitsForSpace},
	6:  {reflect.TypeFor[DeleteTopic](), feature.Base, repeatHarmless, usesReserve},
	7:  {reflect.TypeFor[CreateRanges](), feature.Base, repeatRefused, waitsForSpace},
	8:  {reflect.TypeFor[AlterTopicConfig](), feature.Base, repeatDepends, usesReserve},
	9:  {reflect.TypeFor[GrantLeases](), feature.Base, repeatRefused, usesReserve},
	10: {reflect.TypeFor[StartEpochs](), feature.Base, repeatHarmless, usesReserve},
	11: {reflect.TypeFor[ReleaseLeases](), feature.Base, repeatHarmless, usesReserve},
	12: {reflect.TypeFor[ReportFloors](), feature.Base, repeatHarmless, waitsForSpace},
	13: {reflect.TypeFor[MoveLogStart](), feature.Base, repeatHarmless, usesReserve},
	14: {reflect.TypeFor[RegisterSegment](), feature.Base, repeatOutdated, usesReserve},
	15: {reflect.TypeFor[ChangeReplicas](), feature.Base, repeatRefused, usesReserve},
	16: {reflect.TypeFor[MarkReplicasLost](), feature.Base, repeatHarmless, usesReserve},
	17: {reflect.TypeFor[AllocateProducerIDs](), feature.Base, repeatWasteful, waitsForSpace},
	18: {reflect.TypeFor[SetFeatureLevel](), feature.Base, repeatHarmless, usesReserve},
	19: {reflect.TypeFor[FillHoles](), feature.Base, repeatHarmless, waitsForSpace},
	20: {reflect.TypeFor[UpdateRepairs](), feature.Base, repeatOutdated, usesReserve},
	21: {reflect.TypeFor[CancelRepairs](), feature.Base, repeatHarmless, usesReserve},
	22: {reflect.TypeFor[SetHeal](), feature.Base, repeatHarmless, usesReserve},
	23: {reflect.TypeFor[RemoveNode](), feature.Base, repeatHarmless, usesReserve},
	24: {reflect.TypeFor[RecoverRange](), feature.Base, repeatRefused, usesReserve},
	25: {reflect.TypeFor[GrantCoordinators](), feature.Base, repeatRefused, usesReserve},
	26: {reflect.TypeFor[ReleaseCoordinators](), feature.Base, repeatHarmless, usesReserve},
	27: {reflect.TypeFor[UpdateGroups](), feature.Base, repeatRefused, waitsForSpace},
	28: {reflect.TypeFor[SetTargets](), feature.Base, repeatOutdated, waitsForSpace},
	29: {reflect.TypeFor[AlterClientQuotas](), feature.Base, repeatHarmless, usesReserve},
	30: {reflect.TypeFor[DropClaim](), feature.Base, repeatHarmless, usesReserve},
	31: {reflect.TypeFor[LimitSealTimes](), feature.Base, repeatHarmless, usesReserve},
	32: {reflect.TypeFor[SetBalance](), feature.Base, repeatHarmless, usesReserve},
	33: {reflect.TypeFor[CompactSegments](), feature.Base, repeatRefused, usesReserve},
	34: {reflect.TypeFor[AlterGroupConfig](), feature.Base, repeatHarmless, usesReserve},
	35: {reflect.TypeFor[AdoptSegment](), feature.Base, repeatRefused, usesReserve},
	36: {reflect.TypeFor[AlterUsers](), feature.Base, repeatDepends, usesReserve},
	37: {reflect.TypeFor[AlterACLs](), feature.Base, repeatHarmless, usesReserve},
	38: {reflect.TypeFor[SetACLMode](), feature.Base, repeatHarmless, usesReserve},
	39: {reflect.TypeFor[ShowOffsetsTopic](), feature.ShownOffsetsTopic, repeatHarmless, usesReserve},
	40: {reflect.TypeFor[AddRanges](), feature.Transactions, repeatHarmless, waitsForSpace},
	41: {reflect.TypeFor[AbortTransaction](), feature.Transactions, repeatHarmless, usesReserve},
	42: {reflect.TypeFor[AlterDefaults](), feature.ClusterDefaults, repeatHarmless, usesReserve},
	43: {reflect.TypeFor[RequestPoint](), feature.Backups, repeatHarmless, usesReserve},
	44: {reflect.TypeFor[BeginPoint](), feature.Backups, repeatHarmless, usesReserve},
	45: {reflect.TypeFor[ReportPoint](), feature.Backups, repeatHarmless, usesReserve},
	46: {reflect.TypeFor[EndPoint](), feature.Backups, repeatHarmless, usesReserve},
	47: {reflect.TypeFor[UpdatePoints](), feature.Backups, repeatHarmless, usesReserve},
	48: {reflect.TypeFor[BeginRestore](), feature.Restore, repeatHarmless, waitsForSpace},
	49: {reflect.TypeFor[ReportRestore](), feature.Restore, repeatHarmless, waitsForSpace},
	50: {reflect.TypeFor[LoadRestore](), feature.Restore, repeatHarmless, waitsForSpace},
	51: {reflect.TypeFor[FailRestore](), feature.Restore, repeatHarmless, usesReserve},
	52: {reflect.TypeFor[FinishRestore](), feature.Restore, repeatHarmless, usesReserve},
	53: {reflect.TypeFor[DropTopic](), feature.Undelete, repeatHarmless, usesReserve},
	54: {reflect.TypeFor[UndeleteTopic](), feature.Undelete, repeatHarmless, usesReserve},
	55: {reflect.TypeFor[TierSegments](), feature.Tiering, repeatHarmless, usesReserve},
	56: {reflect.TypeFor[OwnSegments](), feature.Tiering, repeatHarmless, waitsForSpace},
	57: {reflect.TypeFor[StartImport](), feature.Imports, repeatHarmless, waitsForSpace},
	58: {reflect.TypeFor[CancelImport](), feature.Imports, repeatHarmless, usesReserve},
	59: {reflect.TypeFor[ImportTopic](), feature.Imports, repeatRefused, waitsForSpace},
	60: {reflect.TypeFor[UpdateCopies](), feature.Imports, repeatHarmless, waitsForSpace},
	61: {reflect.TypeFor[StageOffsets](), feature.ImportMoves, repeatHarmless, waitsForSpace},
	62: {reflect.TypeFor[MoveGroups](), feature.ImportMoves, repeatHarmless, waitsForSpace},
	63: {reflect.TypeFor[FinishImport](), feature.ImportMoves, repeatHarmless, waitsForSpace},
	64: {reflect.TypeFor[UpdateShares](), feature.ShareGroups, repeatHarmless, waitsForSpace},
	65: {reflect.TypeFor[BeginShares](), feature.FixedStarts, repeatHarmless, waitsForSpace},
}

// commandType is one row of the table of commands.
type commandType struct {
	typ reflect.Type
	// since is the feature that added the command.
	since   feature.Feature
	repeat  repeatRule
	reserve reserveRule
}

// repeatRule says what happens when a command that took effect is applied again. That decides whether it may be
// proposed again after an unknown outcome. TestCommands_AppliedTwice compares each rule with the state machine.
type repeatRule uint8

const (
	// repeatHarmless: the second copy succeeds and changes nothing.
	repeatHarmless repeatRule = iota + 1
	// repeatWasteful: the second copy succeeds with a new result. The result of the first copy stays unused.
	repeatWasteful
	// repeatOutdated: the second copy changes nothing, but can be refused as outdated. Every proposer of the command
	// then continues from the applied state, where it finds the effect of the first copy.
	repeatOutdated
	// repeatRefused: the second copy can be refused, so the proposer would report a refusal for a command that took
	// effect.
	repeatRefused
	// repeatDepends: the command is a conditionalRepeat.
	repeatDepends
)

// conditionalRepeat is a command whose fields decide between repeatHarmless (true) and repeatRefused (false).
type conditionalRepeat interface{ repeatable() bool }

// reserveRule says whether a command may be proposed while Raft's log has only its reserved disk space left.
type reserveRule uint8

const (
	// usesReserve: the command frees space, keeps nodes and ranges available, or is small and rare.
	usesReserve reserveRule = iota + 1
	// waitsForSpace: the command is frequent or leads to more data, and the cluster stays available without it.
	waitsForSpace
)

// Repeatable reports whether a command may be proposed again when the outcome of its proposal is unknown. If it may
// not, the proposer has to read the state to learn whether the command took effect.
func Repeatable(cmd Command) bool {
	rule := commands[OpOf(cmd)].repeat
	if rule == repeatDepends {
		return cmd.(conditionalRepeat).repeatable()
	}
	return rule == repeatHarmless || rule == repeatWasteful || rule == repeatOutdated
}

// MayUseReserve reports whether a command may be proposed when the disk of the Raft leader is full, and most of the
// space that is reserved for Raft's log is used.
func MayUseReserve(cmd Command) bool { return commands[OpOf(cmd)].reserve == usesReserve }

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
	apply(d *draft) Outcome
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
