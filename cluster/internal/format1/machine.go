package format1

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/fsm"
)

// Machine is the state machine that Raft runs. It applies entries and snapshots of format 1 itself, and passes all
// others to an fsm.Machine.
//
// A log has all its commands of format 1 before the first one of format 2. After each batch of the former, Machine
// publishes the converted state. It keeps the state of format 1, and writes that into snapshots, until it applies a
// command of format 2: only then is it certain that no command of format 1 follows.
type Machine struct {
	next *fsm.Machine
	log  hclog.Logger
	// old is nil unless the last command or snapshot had format 1. Raft calls the machine from one goroutine.
	old     oldState
	changes Changes
	used    atomic.Bool
}

// oldState is a State. With a field of that type itself, every package that can reach a Machine would compile all
// methods of the State's generic trees again.
type oldState interface {
	Apply(index uint64, command []byte) error
	Convert() (*fsm.State, Changes, error)
	Encode() ([]byte, error)
}

var _ raft.BatchingFSM = (*Machine)(nil)

// NewMachine returns a machine in front of next, which must not have applied anything.
func NewMachine(next *fsm.Machine, log hclog.Logger) *Machine { return &Machine{next: next, log: log} }

// Used reports whether the machine has applied anything of format 1. It is safe for concurrent use.
func (m *Machine) Used() bool { return m.used.Load() }

// Apply implements raft.FSM.
func (m *Machine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch implements raft.BatchingFSM. A command of format 1 has no outcome, because its proposer has stopped.
func (m *Machine) ApplyBatch(entries []*raft.Log) []any {
	if m.old == nil && m.next.Applied() > 0 {
		return m.next.ApplyBatch(entries)
	}
	n := slices.IndexFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogCommand && !IsCommand(e.Data) })
	if n < 0 {
		n = len(entries)
	}
	if err := m.applyOld(entries[:n]); err != nil {
		// The next machine can't read these entries either, so it stops the node.
		m.log.Error("failed to apply metadata of data format 1", "error", err)
		return m.next.ApplyBatch(entries)
	}
	if n < len(entries) && m.old != nil {
		m.old = nil
		m.report()
	}
	return append(make([]any, n), m.next.ApplyBatch(entries[n:])...)
}

func (m *Machine) applyOld(entries []*raft.Log) error {
	changed := false
	for _, e := range entries {
		if e.Type != raft.LogCommand {
			continue
		}
		if m.old == nil {
			m.old = NewState()
		}
		if err := m.old.Apply(e.Index, e.Data); err != nil {
			return err
		}
		changed = true
	}
	if !changed {
		return nil
	}
	return m.publish(m.old)
}

func (m *Machine) publish(old oldState) error {
	converted, changes, err := old.Convert()
	if err != nil {
		return err
	}
	m.old, m.changes = old, changes
	m.used.Store(true)
	m.next.Replace(converted)
	return nil
}

// report logs the result of the last conversion.
func (m *Machine) report() {
	m.log.Info("converted the metadata from data format 1", "index", m.next.Applied())
	for _, name := range reservedNames {
		if renamed, ok := m.changes.Renamed[name]; ok {
			m.log.Warn("renamed a topic, because its name is now that of an internal topic: change its clients",
				"topic", name, "new_name", renamed)
		}
	}
	if ids := m.changes.Cancelled; len(ids) > 0 {
		m.log.Warn("cancelled the repairs that were active: healing and draining continue, but an operator's repair "+
			"must be submitted again", "count", len(ids), "first_repair", ids[0])
	}
}

// Snapshot implements raft.FSM.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.old == nil {
		return m.next.Snapshot()
	}
	data, err := m.old.Encode()
	return encoded(data), err
}

// Restore implements raft.FSM. A snapshot that cannot be read changes nothing.
func (m *Machine) Restore(source io.ReadCloser) error {
	in := bufio.NewReader(source)
	if head, _ := in.Peek(stateHeader); !IsState(head) { // the next machine reports why it can't be read
		err := m.next.Restore(struct {
			io.Reader
			io.Closer
		}{in, source})
		if err == nil {
			m.old = nil
		}
		return err
	}
	data, err := io.ReadAll(in)
	if err := errors.Join(err, source.Close()); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	old, err := Decode(data)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	return m.publish(old)
}

// encoded is a snapshot of format 1.
type encoded []byte

// Persist implements raft.FSMSnapshot.
func (e encoded) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(e); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (encoded) Release() {}
