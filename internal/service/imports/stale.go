package imports

import (
	"context"
	"crypto/sha256"
	"maps"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// Reader returns a run that ends above an offset. Its batches begin no later, and may begin earlier. Offsets that the
// log has deleted have no records.
type Reader func(ctx context.Context, from vtop.Offset) (Run, error)

// StaleSearch looks for a value that a copy has as the last record of its key, but that its source has compacted. The
// copy then lacks the key's tombstone.
type StaleSearch struct {
	Source, Copy Reader
	// CatchUp returns the source's log start and last stable offset, once the copy has reached that.
	CatchUp func(context.Context) (start, end vtop.Offset, _ error)
	// MaxKeys limits the memory (I13). With more compacted keys, the rest of the copy is read once for each such part.
	MaxKeys int
}

// suspects has the offsets of the values that only the copy has, by the hash of their key.
type suspects map[[16]byte]vtop.Offset

func hashOf(key []byte) [16]byte {
	sum := sha256.Sum256(key)
	return [16]byte(sum[:])
}

// Find returns the offset of such a value in [from, end), or -1.
func (s StaleSearch) Find(ctx context.Context, from, end vtop.Offset) (_ vtop.Offset, err error) {
	for from < end {
		found := suspects{}
		for from < end && len(found) < s.MaxKeys {
			if from, err = s.compare(ctx, from, end, found); err != nil {
				return -1, err
			}
		}
		if stale, err := s.confirm(ctx, from, found); stale >= 0 || err != nil {
			return stale, err
		}
	}
	return -1, nil
}

// compare brings found up to date with one run of the source, and returns where to continue.
func (s StaleSearch) compare(ctx context.Context, from, end vtop.Offset, found suspects) (vtop.Offset, error) {
	run, err := s.Source(ctx, from)
	if end = min(end, run.End); err != nil || !run.Compacted && len(found) == 0 {
		return end, err
	}
	var kept []vtop.Offset
	if err := run.Each(func(r batch.Record) { kept = append(kept, r.Offset) }); err != nil {
		return from, err
	}
	return s.scan(ctx, from, end, found, func(r batch.Record) {
		if _, has := slices.BinarySearch(kept, r.Offset); has || r.Value == nil {
			delete(found, hashOf(r.Key))
		} else {
			found[hashOf(r.Key)] = r.Offset
		}
	})
}

// confirm returns the lowest suspect that no record of the copy from an offset on replaces, or -1.
func (s StaleSearch) confirm(ctx context.Context, from vtop.Offset, found suspects) (vtop.Offset, error) {
	start, err := s.dropReplaced(ctx, from, found)
	for _, offset := range slices.Sorted(maps.Values(found)) {
		if err != nil {
			break
		} else if offset < start { // retention or a trim has deleted it
			continue
		}
		// The copy's own compaction may have removed the value and its tombstone meanwhile.
		stays := false
		if _, err = s.scan(ctx, offset, offset+1, nil, func(batch.Record) { stays = true }); stays {
			return offset, err
		}
	}
	return -1, err
}

// dropReplaced removes the suspects whose keys have later records, and returns the source's log start. Such a record
// can itself be replaced before its copy. So this follows the source until it has passed offsets that nothing has
// compacted.
func (s StaleSearch) dropReplaced(ctx context.Context, from vtop.Offset,
	found suspects) (start vtop.Offset, err error) {
	for first, compacted := true, true; compacted && len(found) > 0 && err == nil; first = false {
		var end vtop.Offset
		start, end, err = s.CatchUp(ctx)
		for at := from; err == nil && at < end && len(found) > 0; {
			at, err = s.scan(ctx, at, end, found, func(r batch.Record) { delete(found, hashOf(r.Key)) })
		}
		for compacted = first; err == nil && !compacted && from < end && len(found) > 0; {
			var run Run
			run, err = s.Source(ctx, from)
			from, compacted = run.End, run.Compacted
		}
		from = end
	}
	return start, err
}

// scan visits the copy's records with keys in [from, end). It returns where it has stopped, which is earlier if found
// is full.
func (s StaleSearch) scan(ctx context.Context, from, end vtop.Offset, found suspects,
	visit func(batch.Record)) (vtop.Offset, error) {
	for full := false; from < end && !full; full = len(found) >= s.MaxKeys {
		run, err := s.Copy(ctx, from)
		if err == nil {
			err = run.Each(func(r batch.Record) {
				if r.Offset >= from && r.Offset < end && r.Key != nil {
					visit(r)
				}
			})
		}
		if err != nil {
			return from, err
		}
		from = min(run.End, end)
	}
	return from, nil
}

// Each visits the records of a run. Their bytes are valid only during the call.
func (r Run) Each(visit func(batch.Record)) error {
	for _, b := range r.Batches {
		if err := b.Records(math.MaxInt32, func(r batch.Record) error { visit(r); return nil }); err != nil {
			return err
		}
	}
	return nil
}
