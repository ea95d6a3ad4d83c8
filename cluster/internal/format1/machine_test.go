package format1

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/fsm"
)

func newMachine() *Machine { return NewMachine(fsm.New(fsm.Options{}), hclog.NewNullLogger()) }

// mixedLog has commands of format 1, then some of format 2, and Raft's own entries in between.
func mixedLog(t *testing.T) (log []*raft.Log, end *fsm.State) {
	add := func(kind raft.LogType, data []byte) uint64 {
		log = append(log, &raft.Log{Index: uint64(len(log) + 1), Type: kind, Data: data})
		return uint64(len(log))
	}
	old := NewState()
	for _, e := range recordedLogs(t)[3][:300] {
		if e.index%7 == 1 {
			add(raft.LogConfiguration, nil)
		}
		if err := old.Apply(add(raft.LogCommand, e.data), e.data); err != nil {
			t.Fatal(err)
		}
	}
	end, _ = convert(t, old)
	for i := range 20 {
		add(raft.LogConfiguration, nil)
		cmd := &fsm.SetBalance{Paused: i%2 == 0, Why: "test"}
		data, err := fsm.Encode(cmd)
		if err != nil {
			t.Fatal(err)
		}
		end, _ = end.Apply(add(raft.LogCommand, data), cmd)
	}
	return log, end
}

func snapshotOf(t *testing.T, m *Machine) io.ReadCloser {
	t.Helper()
	store := raft.NewInmemSnapshotStore()
	sink, _ := store.Create(1, 1, 1, raft.Configuration{}, 0, nil)
	snapshot, err := m.Snapshot()
	if err == nil {
		err = snapshot.Persist(sink)
	}
	if err != nil {
		t.Fatal(err)
	}
	_, source, _ := store.Open(sink.ID())
	return source
}

// Nodes apply a log in different batches, and restart or receive a snapshot at different entries.
func TestMachine_SameStateWithAnyBatchesAndSnapshots(t *testing.T) {
	log, end := mixedLog(t)
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		m, behind := newMachine(), newMachine()
		behind.ApplyBatch(log[:10])
		for rest := log; len(rest) > 0; {
			n := min(1+rng.IntN(30), len(rest))
			if outcomes := m.ApplyBatch(rest[:n]); len(outcomes) != n {
				t.Fatalf("got %d outcomes for %d entries", len(outcomes), n)
			}
			if rest = rest[n:]; rng.IntN(4) == 0 && m.next.Applied() > 10 {
				if err := behind.Restore(snapshotOf(t, m)); err != nil {
					t.Fatal(err)
				}
				m, behind = behind, newMachine()
			}
		}
		if m.next.State().Hash() != end.Hash() {
			t.Fatalf("seed %d: another state", seed)
		}
		if _, err := fsm.Load(snapshotOf(t, m)); err != nil {
			t.Fatalf("seed %d: the last snapshot is not one of format 2: %v", seed, err)
		}
	}
}

func TestMachine_StopsAtAnEntryThatItCannotApply(t *testing.T) {
	log, _ := mixedLog(t)
	for name, c := range map[string]struct {
		before []*raft.Log
		data   []byte
	}{
		"a damaged command of format 1":        {log[:50], []byte{format, 0, 5, 0xff}},
		"an unknown op of format 1":            {log[:50], []byte{format, 0, 30}},
		"a command of format 1 after format 2": {log, log[1].Data},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine()
			m.ApplyBatch(c.before)
			defer func() {
				if _, stopped := recover().(*fsm.Fault); !stopped {
					t.Error("the machine did not stop with a fault")
				}
			}()
			m.Apply(&raft.Log{Index: uint64(len(c.before) + 1), Data: c.data})
		})
	}
}

func TestMachine_DamagedSnapshotChangesNothing(t *testing.T) {
	log, end := mixedLog(t)
	m := newMachine()
	m.ApplyBatch(log[:50])
	data, _ := io.ReadAll(snapshotOf(t, m))
	for _, damaged := range [][]byte{data[:len(data)-1], []byte("VTOPSTAT\x00\x02"), nil} {
		if m.Restore(io.NopCloser(bytes.NewReader(damaged))) == nil {
			t.Errorf("restored %d damaged bytes", len(damaged))
		}
	}
	if m.ApplyBatch(log[50:]); m.next.State().Hash() != end.Hash() {
		t.Error("another state")
	}
}
