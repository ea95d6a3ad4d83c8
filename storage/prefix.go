package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/remains"
	"github.com/vtop-log/vtop/internal/base/resync"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Prefix measures the valid prefix of a replica, and changes none of its records. For a lost replica, it reads the
// unsealed segments. The error is vtop.ErrReplicaLost if the replica has no files.
func (s *Store) Prefix(ctx context.Context, ask remains.Ask) (remains.Prefix, error) {
	if l := s.Get(ask.Range); l != nil && l.replicaID == ask.Replica && l.Info().State != StateLost {
		return l.openPrefix(ask)
	}
	m, err := s.newPrefixSearch(ctx, ask)
	if err == nil {
		err = m.measure()
	}
	if err != nil {
		return remains.Prefix{}, err
	}
	return m.Prefix, nil
}

// openPrefix is Prefix for a replica that the store has not lost. The metadata may know better.
func (l *Log) openPrefix(ask remains.Ask) (remains.Prefix, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil && l.state != StateQuarantined {
		return remains.Prefix{}, err
	}
	p := remains.Prefix{End: l.durable, Reached: l.durable, Synced: l.durable}
	if cut, diverges := ask.Epochs.Cut(l.runs, l.durable); diverges {
		p.End, p.Synced = cut, cut
		if l.state != StateQuarantined && ask.Superseded(l.runs.last(), cut) {
			p.Reached = cut
		}
	}
	p.LastEpoch, p.Holes = l.runs.before(p.End).last(), l.segs.holesBelow(p.End)
	p.HasMore = p.Reached > p.End
	p.Bounded = ask.Lost == "" && l.end == l.durable
	return p, nil
}

func (segs segments) holesBelow(end vtop.Offset) (holes []remains.Span) {
	for _, s := range segs {
		if s.hole != "" && s.base < end {
			holes = append(holes, remains.Span{From: s.base, To: s.end})
		}
	}
	return holes
}

// prefixSearch finds the valid prefix in the files of a lost replica. The prefix consists of whole segments, as
// recovery finds them, and of the first batches of one more segment, which becomes the tail.
type prefixSearch struct {
	remains.Prefix
	store *Store
	*replicaDir
	ask remains.Ask
	// old is the lost log, or nil if the directory was missing at the start.
	old   *Log
	meta  replicaMeta
	known journal.State

	whole segments
	// tail is the base of the last segment, and size the bytes of the prefix in it. patches are those of them that were
	// set aside from the write journal. surplus is true if its file has other bytes than zeros after them.
	tail    vtop.Offset
	size    int64
	patches []patch
	surplus bool
	// superseded is true if the records after the prefix were never committed.
	superseded bool
	// snapshots are the producer states that the directory lacks.
	snapshots map[vtop.Offset][]byte
}

// newPrefixSearch checks that the directory is the replica's, and waits until it has all that the log has acknowledged.
func (s *Store) newPrefixSearch(ctx context.Context, ask remains.Ask) (*prefixSearch, error) {
	m := &prefixSearch{store: s, replicaDir: s.rangeDir(ask.Range), ask: ask, old: s.Get(ask.Range)}
	if old := m.old; old != nil {
		if old.replicaID != 0 && old.replicaID != ask.Replica {
			return nil, fmt.Errorf("%w: this node has replica %d, not %d", vtop.ErrReplicaLost, old.replicaID, ask.Replica)
		}
		if err := old.flusher.settle(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.salvage.Flush(); err != nil {
		return nil, err
	}
	m.known = s.journal.Get(journal.Key{Range: ask.Range, ReplicaID: ask.Replica})
	return m, m.identify()
}

// identify reads the file `replica`. Without it, the epoch table alone shows that the records are the range's (I5).
func (m *prefixSearch) identify() (err error) {
	m.meta, err = m.readMeta()
	if err == nil && (m.meta.rng != m.rng || m.meta.replicaID != m.ask.Replica) {
		return fmt.Errorf("%w: the directory %s belongs to replica %d of range %s", vtop.ErrReplicaLost, m.dir,
			m.meta.replicaID, m.meta.rng)
	} else if !isGone(err) {
		return err
	}
	names, err := m.fs.ReadDir(m.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: its directory %s is missing", vtop.ErrReplicaLost, m.dir)
	}
	m.meta = replicaMeta{cluster: m.store.Identity().Cluster, rng: m.rng, replicaID: m.ask.Replica, base: m.ask.LogStart}
	for _, file := range names { // the segments before the one with the log start may be left over from a reset
		if name, ok := manifest.ParseName(file, layout.Log); ok && name.Base <= m.ask.LogStart {
			m.meta.base = name.Base
		}
	}
	return err
}

// measure fills in all fields, and writes nothing.
func (m *prefixSearch) measure() error {
	r, err := m.findWhole()
	if err == nil {
		err = m.readTail()
	}
	if err == nil {
		err = m.findReached(r)
	}
	if err != nil {
		return err
	}
	m.Holes, m.ForgetsProducers = m.whole.holesBelow(m.End), len(m.snapshots) > 0
	m.Bounded = m.endedWhileOpen() || m.journalHadNoMore()
	return nil
}

// findWhole runs a recovery that discards its writes, and takes every invalid byte for damage.
func (m *prefixSearch) findWhole() (*recovery, error) {
	l := m.store.newLog(m.rng, m.ask.Replica)
	l.fs, l.log = readOnly{FS: m.fs}, hclog.NewNullLogger()
	r := l.newRecovery(m.meta, math.MaxInt64, trustNothing)
	m.snapshots = map[vtop.Offset][]byte{}
	r.sealedEnd, r.improvised = m.known.Sealed, m.snapshots
	if err := r.readSegments(); err != nil {
		return nil, err
	}
	end := r.end
	if cut, diverges := m.ask.Epochs.Cut(r.runs, end); diverges {
		end = cut
	}
	r.segs, m.tail = wholeBelow(r.segs, end)
	if m.tail < m.meta.base {
		return nil, fmt.Errorf("%w: its first segment is damaged, and no valid record follows", vtop.ErrReplicaLost)
	}
	r.end, r.producers, r.lost = m.tail, nil, ""
	m.whole, m.End, m.LastEpoch = r.segs, m.tail, r.runs.before(m.tail).last()
	maps.DeleteFunc(m.snapshots, func(at vtop.Offset, _ []byte) bool { return at > m.tail })
	return r, r.needProducers()
}

// wholeBelow returns the segments that stay as they are in a log that ends at an offset, and the base of its tail.
func wholeBelow(segs segments, end vtop.Offset) (whole segments, tail vtop.Offset) {
	tail = end
	dropWhile := func(drop func(*segment) bool) {
		for len(segs) > 0 && drop(segs.tail()) {
			segs, tail = segs[:len(segs)-1], min(tail, segs.tail().base)
		}
	}
	dropWhile(func(s *segment) bool { return s.end > end || s.end == end && s.state != SegmentSealed && tail == end })
	if tail == end { // a hole at the end would only keep readers from new records, so it becomes the tail
		dropWhile(func(s *segment) bool { return s.hole != "" })
	}
	return segs, tail
}

// readTail adds the valid batches of the tail's file, and those that were set aside where the file has none.
func (m *prefixSearch) readTail() error {
	f, size, err := vfs.OpenSized(m.fs, m.path(m.tail, layout.Log))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the first write of a segment is never in the write journal
	} else if err != nil {
		return err
	}
	defer f.Close()
	blocks, err := m.store.salvage.List(m.rng)
	if err == nil {
		err = m.extend(f, 0, size)
	}
	for i := 0; i < len(blocks) && err == nil; i++ {
		b, from := blocks[i], m.size
		if b.Segment != m.tail || b.Pos > from {
			continue
		}
		if b.Data, err = m.store.salvage.Read(b); err == nil {
			err = m.extend(bytes.NewReader(b.Data), b.Pos, int64(len(b.Data)))
		}
		if err == nil && m.size > from {
			m.patches = append(m.patches, patch{pos: from, data: b.Data[from-b.Pos : m.size-b.Pos]})
			err = m.extend(f, 0, size)
		}
	}
	if err != nil || size <= m.size {
		return err
	}
	clean, err := manifest.OnlyZeros(f, m.size, size)
	m.surplus = !clean
	return err
}

// extend adds the batches that continue the prefix, from data that has size bytes of the tail from the byte pos on.
func (m *prefixSearch) extend(data io.ReaderAt, pos, size int64) error {
	rest := pos + size - m.size
	if rest <= 0 {
		return nil
	}
	walked, err := manifest.Walk(io.NewSectionReader(data, m.size-pos, rest), rest, m.End,
		func(_ int64, b batch.Batch) error {
			if b.Epoch() < m.LastEpoch || !m.ask.Valid(b.Epoch(), b.BaseOffset(), b.LastOffset()+1) {
				m.superseded = b.Epoch() == m.LastEpoch // another epoch may be damage, because no checksum covers it
				return errFound
			}
			m.LastEpoch, m.superseded = b.Epoch(), false
			return nil
		})
	m.End, m.size = walked.End, m.size+walked.Size
	if _, bad := errors.AsType[*manifest.BadBatch](err); bad || errors.Is(err, errFound) {
		return nil
	}
	return err
}

// findReached collects the evidence of records after the prefix.
func (m *prefixSearch) findReached(r *recovery) error {
	m.Reached, m.Synced = m.End, m.End
	if m.superseded {
		return nil
	}
	last := slices.Max(append(r.bases, m.tail))
	m.HasMore = m.surplus || last > m.tail
	m.Synced = max(m.End, m.known.Mark, m.known.Raised, r.sealedEnd, last)
	if m.old != nil {
		m.old.mu.Lock()
		m.Synced, m.Reached = max(m.Synced, m.old.durable), m.old.end
		m.old.mu.Unlock()
	}
	m.Reached = max(m.Reached, m.Synced)
	from := int64(0)
	if last == m.tail {
		from = m.size
	}
	err := m.scanReached(m.path(last, layout.Log), from, false)
	blocks, unlisted := m.store.salvage.List(m.rng)
	for _, b := range blocks {
		err = errors.Join(err, m.scanReached(m.store.salvage.Path(b), 0, true))
	}
	return errors.Join(err, unlisted)
}

// scanReached raises Reached over the intact batches of a file, from the byte pos on. A batch's checksum does not cover
// its offset. So unless the file was verified otherwise, the offset must fit what is known, or the previous batch.
func (m *prefixSearch) scanReached(path string, pos int64, verified bool) error {
	f, size, err := vfs.OpenSized(m.fs, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	for scanner, previousEnd := resync.New(f, size, manifest.MaxBatch), m.End; ; {
		b, at, err := scanner.Next(pos, m.End)
		if errors.Is(err, io.EOF) || errors.Is(err, resync.ErrTooManyHeaders) {
			return nil
		} else if err != nil {
			return err
		}
		base, end := b.BaseOffset(), b.LastOffset()+1
		if (verified || base <= m.Reached || base == previousEnd) && !m.ask.Superseded(b.Epoch(), base) {
			m.Reached, m.HasMore = max(m.Reached, end), true
		}
		pos, previousEnd = at+int64(len(b)), end
	}
}

// endedWhileOpen reports whether this process saw the log's end before the log was lost.
func (m *prefixSearch) endedWhileOpen() bool {
	if m.old == nil {
		return false
	}
	m.old.mu.Lock()
	defer m.old.mu.Unlock()
	return m.old.lostWhileOpen
}

// journalHadNoMore reports whether a lost write journal had no record above both the prefix and the catalogue. The
// first write of a segment never goes there. So that holds if the tail is empty, or ends where the catalogue says.
func (m *prefixSearch) journalHadNoMore() bool {
	return m.ask.OnlyJournalLost() && !m.HasMore && (m.size == 0 && m.Reached == m.End || m.Reached <= m.ask.CatalogueEnd)
}
