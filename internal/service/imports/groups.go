package imports

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// ErrNotMoved refuses a group whose offsets still belong to the source. Without them, it would start at the end.
var ErrNotMoved = errors.New("the group has not moved from the source of the import")

// MoveHint is the next step after ErrNotMoved.
const MoveHint = "stop the group at the source, and run vtopctl import move-group or vtopctl import finish"

func hasMoves(st *fsm.State) bool { return feature.Enabled(feature.ImportMoves, st.Cluster().Level) }

// CheckMoved returns ErrNotMoved unless a group may read and commit its offsets for a topic.
func CheckMoved(st *fsm.State, group string, id vtop.TopicID) error {
	t, ok := st.Topic(id)
	if !ok || !hasMoves(st) || st.OwnsOffsets(group, t) {
		return nil
	}
	return notMoved(t.Name)
}

// CheckMovedByName is like CheckMoved. It also refuses a topic that an import may be about to create.
func CheckMovedByName(st *fsm.State, group, topic string) error {
	if t, ok := st.TopicByName(topic); ok {
		return CheckMoved(st, group, t.ID)
	}
	if i := reservedBy(st, topic); i != nil && hasMoves(st) && st.Moves().Of(i.Name).Groups[group] == 0 {
		return notMoved(topic)
	}
	return nil
}

func notMoved(topic string) error {
	return fmt.Errorf("topic %s is a copy, and %w", topic, ErrNotMoved)
}

// IsState reports whether a topic has a name that Kafka Streams gives to the state of an application.
func IsState(topic string) bool {
	return strings.HasSuffix(topic, "-changelog") || strings.HasSuffix(topic, "-repartition")
}

// IsStateOf is IsState for one application. If the names of several groups fit, the topic belongs to the longest.
func IsStateOf(group, topic string, isGroup func(string) bool) bool {
	if !IsState(topic) || !strings.HasPrefix(topic, group+"-") {
		return false
	}
	for end := len(group) + 1; end < strings.LastIndexByte(topic, '-'); end++ {
		if topic[end] == '-' && isGroup(topic[:end]) {
			return false
		}
	}
	return true
}

// CheckStreams refuses an application of Kafka Streams whose state is still being copied. It loads its state before it
// asks for its offsets, and would continue with that old state after the cut-over.
func CheckStreams(st *fsm.State, group string, inputs []string) error {
	for _, topic := range inputs {
		if err := CheckMovedByName(st, group, topic); err != nil {
			return err
		}
	}
	isGroup := func(id string) bool { return MayGetOffsets(st, id) }
	for t := range st.Topics() {
		if t.Source != nil && IsStateOf(group, t.Name, isGroup) && hasMoves(st) {
			return notMoved(t.Name)
		}
	}
	return nil
}

// Slowest returns the group with the lowest offset for a range in this cluster. Without one, the offset is above all.
func Slowest(st *fsm.State, r vtop.Range) (group string, offset vtop.Offset) {
	offset = math.MaxInt64
	for id, o := range st.OffsetsOn(r) {
		if o.Offset >= 0 && o.Offset < offset && hasMoves(st) {
			group, offset = id, o.Offset
		}
	}
	for p := range st.Shares().On(r) {
		if p.Start < offset {
			group, offset = p.Group, p.Start
		}
	}
	return group, offset
}

// Position returns the offset that a group has committed in this cluster, or the start offset of a share group.
func Position(st *fsm.State, group string, r vtop.Range) (*fsm.GroupOffset, bool) {
	if p, ok := st.Shares().Get(group, r); ok {
		return p.Position(), true
	}
	return st.Offset(group, r)
}

// Positions is Position for all ranges.
func Positions(st *fsm.State, group string) []*fsm.GroupOffset {
	all := slices.Collect(st.Offsets(group))
	for p := range st.Shares().Of(group) {
		all = append(all, p.Position())
	}
	return all
}

// MayGetOffsets reports whether a move can add offsets to a group at any moment. A coordinator must not delete such a
// group as unused, because its deletion could be applied after the move.
func MayGetOffsets(st *fsm.State, group string) bool {
	for id := range st.Moves().StagedTopics(group) {
		if CheckMoved(st, group, id) != nil {
			return true
		}
	}
	return false
}

const (
	maxEarly = 100
	// earlyFor is longer than the pause between two attempts of a client.
	earlyFor = 30 * time.Second
)

// Early has the groups whose clients have come before their move, because most clients wait without a message. The
// zero value is ready, and safe for concurrent use.
type Early struct {
	mu     sync.Mutex
	groups map[string]attempt
}

type attempt struct {
	at    time.Time
	check func(*fsm.State) error
}

// Check returns the result of check, and remembers a refusal.
func (e *Early) Check(st *fsm.State, group string, check func(*fsm.State) error) error {
	err := check(st)
	if err == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.expireLocked(); e.groups == nil {
		e.groups = map[string]attempt{}
	}
	if _, known := e.groups[group]; known || len(e.groups) < maxEarly {
		e.groups[group] = attempt{time.Now(), check}
	}
	return err
}

func (e *Early) expireLocked() {
	maps.DeleteFunc(e.groups, func(_ string, a attempt) bool { return time.Since(a.at) > earlyFor })
}

// Problems returns one for each group that would still be refused.
func (e *Early) Problems(st *fsm.State) (out []adminapi.Problem) {
	e.mu.Lock()
	e.expireLocked()
	groups := maps.Clone(e.groups)
	e.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		if err := groups[id].check(st); err != nil {
			out = append(out, adminapi.Problem{Kind: kind.ImportEarly, Subject: "group " + id,
				Message: "its consumers wait, because " + err.Error(), Hint: MoveHint})
		}
	}
	return out
}
