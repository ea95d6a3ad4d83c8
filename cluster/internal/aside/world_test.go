package aside

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/peerpb"
)

var orders = vtop.Range{Topic: vtop.UUID{1, 15: 1}}

// moved is the directory that newWorld sets aside, and tail its last segment.
var (
	moved = "/data/store/aside/" + layout.DirName(orders) + ".1"
	tail  = layout.FileName(6, layout.Log)
)

type openFence struct{}

func (openFence) Hold(_ vtop.Range, _ vtop.Epoch, _ vtop.FenceMode, fn func() error) error {
	return fn()
}

// world is one node with a real store and state machine. The test plays the other nodes.
type world struct {
	t     *testing.T
	self  vtop.NodeName
	fs    *vfs.CrashFS
	store *storage.Store
	state *fsm.State
	// ends has the answers of the voters. The others don't answer.
	ends map[vtop.NodeName]controller.LogEnd
	// read has the voters that do not verify their records immediately. reads counts the requests to read.
	read    map[vtop.NodeName]func(*peerpb.LogEndsResult)
	reads   atomic.Int32
	history History
	sweeper *Sweeper
}

// newWorld returns node n4, which has set aside its replica of orders/0. That has the offsets 0 to 9 of epoch 1, in two
// sealed segments and a tail from offset 6. n1, n2 and n3 are the voters, and have committed all of them.
func newWorld(t *testing.T) *world {
	w := newCluster(t, "n4")
	w.write(99, "v", 10)
	w.setAside()
	return w
}

func newCluster(t *testing.T, self vtop.NodeName) *world {
	w := &world{t: t, self: self, state: fsm.NewState(), ends: map[vtop.NodeName]controller.LogEnd{}}
	w.apply(&fsm.BootstrapCluster{ID: vtop.UUID{9}, Level: fsm.LevelMax})
	for _, name := range []vtop.NodeName{"n1", "n2", "n3", "n4"} {
		w.register(name, 1, "")
	}
	w.apply(&fsm.CreateTopic{ID: orders.Topic, Name: "orders", Ranges: [][]vtop.NodeName{{"n1", "n2", "n3"}}})
	w.lead(0)
	w.commit(10)
	w.start(vfs.NewCrashFS(1))
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// start starts a new process on a disk.
func (w *world) start(fsys *vfs.CrashFS) {
	store, err := storage.Open(fsys, "/data/store", storage.Options{Fence: openFence{}, TickInterval: -1})
	w.must(err)
	w.t.Cleanup(func() { _ = store.Close() })
	w.must(store.SetLevel(uint32(fsm.LevelMax)))
	w.fs, w.store = fsys, store
	w.sweeper = newSweeper(Config{Self: w.self, Store: store, State: func() *fsm.State { return w.state },
		LogEnds: w.logEnds, History: w.history, Log: hclog.NewNullLogger()})
}

func (w *world) restart() { w.start(w.fs.KillClone()) }

func (w *world) logEnds(_ context.Context, node vtop.NodeName,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	end, ok := w.ends[node]
	if !ok {
		return nil, errors.New("down")
	}
	r := &peerpb.LogEndsResult{DurableEnd: int64(end.End), LastEpoch: int32(end.LastEpoch)}
	if end.Damaged {
		r.State = "damaged"
	}
	if req.Items[0].CheckRecords {
		w.reads.Add(1)
		r.Verified = !end.Damaged
		if read := w.read[node]; read != nil {
			r.Verified = false
			read(r)
		}
	}
	return &peerpb.LogEndsResponse{Results: []*peerpb.LogEndsResult{r}}, nil
}

func (w *world) apply(cmd fsm.Command) fsm.Outcome {
	w.t.Helper()
	next, outs := w.state.Apply(w.state.Index()+1, cmd)
	w.must(outs[0].Err())
	for _, item := range outs[0].Items {
		w.must(item.Err())
	}
	w.state = next
	return outs[0]
}

func (w *world) register(name vtop.NodeName, start vtop.Incarnation, lost string) {
	at := func(port int) string { return fmt.Sprint(name, ":", port) }
	w.apply(&fsm.RegisterNode{Name: name, ReplicasLost: lost, Identity: fsm.Identity{Storage: vtop.UUID{name[1]},
		RaftID: string(name), Incarnation: start, BootNonce: vtop.UUID{name[1], byte(start)}, MaxLevel: fsm.LevelMax,
		Addresses: fsm.Addresses{Kafka: at(1), Peer: at(2), Gossip: at(3), Admin: at(4)}, Version: "test"}})
}

func (w *world) rg() *fsm.Range {
	rg, _ := w.state.Range(orders)
	return rg
}

// lead starts the next epoch on n1.
func (w *world) lead(start vtop.Offset) {
	w.apply(&fsm.GrantLeases{Items: []fsm.Grant{{Range: orders, Holder: "n1", Incarnation: 1, Expected: w.rg().LastEpoch,
		Reason: "test"}}})
	w.apply(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: orders, Epoch: w.rg().LastEpoch, Start: start}}})
}

// commit gives all voters the records below an offset.
func (w *world) commit(end vtop.Offset) {
	rg := w.rg()
	w.apply(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: orders, Epoch: rg.LastEpoch, Config: rg.ConfigVersion,
		Floor: end, QuorumPosition: end, LogEnd: end}}})
	for _, rep := range rg.Voters() {
		w.ends[rep.Node] = controller.LogEnd{Range: orders, End: end, LastEpoch: rg.LastEpoch}
	}
}

func (w *world) trim(start vtop.Offset) {
	w.apply(&fsm.MoveLogStart{Range: orders, Epoch: w.rg().LastEpoch, Start: start})
}

// write creates a replica with records of epoch 1. It seals the first two segments of three records. From offset 6 on,
// the records have the given value.
func (w *world) write(id vtop.ReplicaID, value string, count int) {
	log, err := w.store.Create(orders, id, 0)
	w.must(err)
	for i := range count {
		record := batch.Record{Value: []byte("v")}
		if i >= 6 {
			record.Value = []byte(value)
		}
		_, _, err := log.AppendLead(1, batch.Build(batch.Spec{Records: []batch.Record{record}}))
		w.must(err)
		if i == 2 || i == 5 {
			_, err := log.CloseTail(1)
			w.must(errors.Join(err, log.Flush(w.t.Context())))
			for len(log.Closed()) == 0 { // the flusher finishes the file after the sync
				time.Sleep(time.Millisecond)
			}
			root, _, err := log.Root(vtop.Offset(i - 2))
			w.must(err)
			w.must(log.Seal(vtop.Offset(i-2), root))
		}
	}
	w.must(log.Flush(w.t.Context()))
}

func (w *world) setAside() {
	w.must(w.store.SetAside(orders, "the metadata lists no replica of the range on this node"))
}

func (w *world) put(path, text string) {
	w.must(vfs.MkdirAllSync(w.fs, filepath.Dir(path)))
	w.must(vfs.WriteFileAtomic(w.fs, path, []byte(text)))
}

// edit changes a file of the moved replica.
func (w *world) edit(name string, change func([]byte) []byte) {
	data, err := vfs.ReadFile(w.fs, filepath.Join(moved, name), 1<<20)
	w.must(err)
	w.put(filepath.Join(moved, name), string(change(data)))
}

// sweep runs a round as the node does by itself.
func (w *world) sweep() []Report {
	w.t.Helper()
	reports, err := w.sweeper.round(w.t.Context(), automatic)
	w.must(err)
	return reports
}

func (w *world) prune() []Report {
	w.t.Helper()
	reports, err := w.sweeper.Prune(w.t.Context())
	w.must(err)
	return reports
}

func (w *world) exists(path string) bool {
	_, err := w.fs.Stat(path)
	return err == nil
}

// segments lists the base offsets of the moved replica's segments that are left, or returns "gone".
func (w *world) segments() string {
	names, err := w.fs.ReadDir(moved)
	if err != nil && !w.exists(moved+layout.Why) {
		return "gone"
	}
	var bases []string
	for _, name := range names {
		if base, ok := layout.ParseFileName(name, layout.Log); ok {
			bases = append(bases, fmt.Sprint(base))
		}
	}
	return strings.Join(bases, " ")
}

// want checks the only report of a round, and the segments that are left.
func (w *world) want(reports []Report, fate Fate, reason, segments string) {
	w.t.Helper()
	if len(reports) != 1 || reports[0].Fate != fate || !strings.Contains(reports[0].Reason, reason) {
		w.t.Errorf("got %+v, want %s because of %q", reports, fate, reason)
	}
	if got := w.segments(); got != segments {
		w.t.Errorf("the segments are %q, want %q", got, segments)
	}
}
