package fsm

import (
	"github.com/hashicorp/raft"
)

var (
	_ raft.BatchingFSM = (*Machine)(nil)
)

// Apply implements raft.FSM. It returns an Outcome. It panics with a *Fault if the entry cannot be read.
func (m *Machine) Apply(entry *raft.Log) any {
	return m.ApplyBatch([]*raft.Log{entry})[0]
}

// ApplyBatch implements raft.BatchingFSM: it applies all entries and publishes once. It returns an Outcome for each
// command, and nil for Raft's own entries. If an entry cannot be read or understood, the node stops (Options.OnFault),
// and nothing of the batch is published.
func (m *Machine) ApplyBatch(entries []*raft.Log) []any {
	defer m.stop()
	d := newDraft(m.State())
	answers := make([]any, len(entries))
	applied := 0
	for i, entry := range entries {
		if entry.Type != raft.LogCommand {
			continue
		}
		began := m.clock()
		cmd, err := Decode(entry.Data)
		if err != nil {
			panic(&Fault{Index: entry.Index, Err: err})
		}
		d.s = m.moments.before(entry.Index, d.s)
		answers[i] = d.run(entry.Index, cmd)
		applied++
		switch cmd.(type) {
		case *ReportFloors, *GrantLeases, *StartEpochs, *ReleaseLeases:
		default:
			m.busy.Add(int64(m.clock() - began))
		}
	}
	if applied > 0 {
		m.publish(d.s, d.change())
	}
	return answers
}

// stop ends a node that has met a Fault. It logs one line without a stack trace, which would not help an operator.
func (m *Machine) stop() {
	cause := recover()
	if cause == nil {
		return
	}
	if fault, ok := cause.(*Fault); ok {
		m.stopAt(fault)
	}
	panic(cause)
}

func (m *Machine) stopAt(fault *Fault) {
	m.log.Error("cannot apply a committed command; the node stops", "index", fault.Index, "error", fault.Err)
	if m.onFault != nil {
		m.onFault(fault)
	}
}
