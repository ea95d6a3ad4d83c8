package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/compact"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// keyedBatch returns the batch at an offset. Its timestamp is the offset, and every tenth key is written only once.
func keyedBatch(o vtop.Offset) batch.Batch { return bytes.Clone(keyedBatches()[o]) }

var keyedBatches = sync.OnceValue(func() (all []batch.Batch) {
	for o := range vtop.Offset(125) {
		all = append(all, buildKeyed(o))
	}
	return all
})

func buildKeyed(o vtop.Offset) batch.Batch {
	key := fmt.Sprint("hot", o%7)
	if o%10 == 5 {
		key = fmt.Sprint("cold", o)
	}
	return stamped(batch.Build(batch.Spec{
		Epoch: 1, Producer: &batch.Producer{ID: 1, Sequence: int32(o)},
		Records: []batch.Record{{Timestamp: int64(o), Key: []byte(key), Value: make([]byte, 100)}},
	}), o, 1+vtop.Epoch(o/30))
}

// keyedLeader returns a log of keyedBatch with five sealed segments.
func keyedLeader(t testing.TB) *leader {
	fsys := vfs.NewCrashFS(9)
	s, l := newLogOn(t, fsys)
	for o := range vtop.Offset(len(keyedBatches())) {
		b := keyedBatch(o)
		mustLead(t, l, b.Epoch(), b)
	}
	ld := &leader{fs: fsys, s: s, l: l}
	ld.seal(t)
	return ld
}

func refOf(s SegmentInfo) staging.Ref {
	return staging.Ref{Base: s.Base, End: s.End, Bytes: s.Bytes, Root: s.Root}
}

// prepare compacts segments with a map of their own keys.
func prepare(l *Log, inputs ...staging.Ref) (staging.Ref, error) {
	keys := compact.NewKeys(compact.Pass{From: inputs[0].Base, To: inputs[len(inputs)-1].End}, 1000)
	if err := l.Compactor().Scan(inputs, keys, nil); err != nil {
		return staging.Ref{}, err
	}
	out, _, err := l.Compactor().Prepare(inputs, keys, nil)
	return refOf(out), err
}

func mustCompact(t testing.TB, l *Log, inputs ...staging.Ref) staging.Ref {
	t.Helper()
	out, err := prepare(l, inputs...)
	ok(t, err)
	ok(t, l.Compactor().Switch(out.Base, out.Root))
	return out
}

// send makes one of the leader's segments a prepared segment of another log.
func (ld *leader) send(to *Log, ref staging.Ref) error {
	encoded, err := ld.s.ReadManifest(testRange(0), ref.Base, ref.Root)
	if err != nil {
		return err
	}
	_, err = to.Compactor().Receive(ref.Root, encoded, func(w io.Writer) error {
		r, err := ld.s.OpenSealed(testRange(0), ref.Base, ref.Root)
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = io.Copy(w, io.NewSectionReader(r, 0, r.Size()))
		return err
	})
	return err
}

// followTo appends the leader's batches below end, without sealing anything.
func (ld *leader) followTo(t testing.TB, l *Log, end vtop.Offset) {
	t.Helper()
	for l.End() < end {
		got, _, base, err := ld.l.ReadPeer(l.End(), 1<<20, end, nil)
		ok(t, err)
		_, err = l.AppendFollow(9, vtop.FenceFollow, base, got)
		ok(t, err)
	}
	settle(t, l)
}

// checkLatest reads a log of keyedBatch like a consumer, and checks that it gets the latest record of every key.
func checkLatest(l *Log) error {
	start, end := l.Start(), l.End()
	got, want := map[string]vtop.Offset{}, map[string]vtop.Offset{}
	into := func(latest map[string]vtop.Offset) func(batch.Record) error {
		return func(r batch.Record) error {
			if r.Offset >= start {
				latest[string(r.Key)] = r.Offset
			}
			return nil
		}
	}
	for at := start; at < end; {
		data, next, _, err := l.Read(at, 1000, end, nil)
		if err != nil || next == at {
			return fmt.Errorf("read at %d: %w", at, err)
		}
		for b := range batch.All(data) {
			err = errors.Join(err, b.Records(1<<20, into(got)))
		}
		for ; at < next; at++ {
			err = errors.Join(err, keyedBatch(at).Records(1<<20, into(want)))
		}
		if err != nil {
			return err
		}
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("I1: the latest records are %v, want %v", got, want)
	}
	return nil
}

// checkKeyed checks the health, records, epochs and producer state of a log of keyedBatch.
func checkKeyed(l *Log) error {
	if info := l.Info(); info.State != StateHealthy {
		return fmt.Errorf("the replica is %s: %s", info.State, info.Reason)
	}
	if err := checkLatest(l); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	table := producers.New(l.store.opt.producers())
	for o := range l.end {
		b := keyedBatch(o)
		if table.Add(b); o >= l.start && l.runs.at(o) != b.Epoch() {
			return fmt.Errorf("I2: offset %d has epoch %d, want %d", o, l.runs.at(o), b.Epoch())
		}
	}
	if !bytes.Equal(l.producers.Encode(), table.Encode()) {
		return fmt.Errorf("D5: the producer state at %d differs", l.end)
	}
	return l.checkLocked()
}

// checkNoLeftovers checks that every file in the directory belongs to a segment of the log.
func checkNoLeftovers(l *Log) error {
	files, err := l.fs.ReadDir(l.dir)
	for _, file := range files {
		suffix := filepath.Ext(file)
		name, named := manifest.ParseName(file, suffix)
		owned := named && suffix != layout.Want && slices.ContainsFunc(l.Segments(), func(s SegmentInfo) bool {
			return s.name() == name || suffix == layout.Producers && s.Base == name.Base
		})
		if !owned && file != layout.ReplicaFile {
			return fmt.Errorf("%s is left over among %v", file, files)
		}
	}
	return err
}
