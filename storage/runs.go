package storage

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/manifest"
)

// epochRuns lists the epochs of a log in order. Adjacent runs have different epochs. vtop.NoEpoch marks a hole whose
// epochs are unknown. Readers share the backing array, so existing elements must not be modified.
type epochRuns []vtop.EpochRun

// add begins a run, unless the last one has that epoch.
func (r *epochRuns) add(e vtop.Epoch, start vtop.Offset) {
	if n := len(*r); n == 0 || (*r)[n-1].Epoch != e {
		*r = append(*r, vtop.EpochRun{Epoch: e, Start: start})
	}
}

// addAll appends runs that follow the last one.
func (r *epochRuns) addAll(runs []vtop.EpochRun) {
	for _, run := range runs {
		r.add(run.Epoch, run.Start)
	}
}

// last returns the highest epoch that is known.
func (r epochRuns) last() vtop.Epoch {
	for _, run := range slices.Backward(r) {
		if run.Epoch != vtop.NoEpoch {
			return run.Epoch
		}
	}
	return vtop.NoEpoch
}

// at returns the epoch of the record at offset o. It returns NoEpoch if o is before the first run, or in a hole whose
// epochs are unknown.
func (r epochRuns) at(o vtop.Offset) vtop.Epoch {
	for _, run := range slices.Backward(r) {
		if run.Start <= o {
			return run.Epoch
		}
	}
	return vtop.NoEpoch
}

// before returns the runs that remain after truncating the log at an offset.
func (r epochRuns) before(at vtop.Offset) epochRuns {
	for len(r) > 0 && r[len(r)-1].Start >= at {
		r = r[:len(r)-1]
	}
	return r
}

// between returns a copy of the runs that cover the offsets [base, end). No run in it starts below base.
func (r epochRuns) between(base, end vtop.Offset) epochRuns {
	r = r.before(end)
	if base >= end || len(r) == 0 {
		return nil
	}
	for len(r) > 1 && r[1].Start <= base {
		r = r[1:]
	}
	r = slices.Clone(r)
	r[0].Start = max(r[0].Start, base)
	return r
}

// checksum returns the CRC32C of the runs between two offsets.
func (r epochRuns) checksum(from, to vtop.Offset) uint32 {
	return codec.Checksum(codec.AppendRuns(nil, r.between(from, to)))
}

// with returns a copy that includes the epochs from a segment's manifest.
func (r epochRuns) with(m *manifest.Manifest) (out epochRuns) {
	out.addAll(r.before(m.Base))
	out.addAll(m.Runs)
	out.add(r.at(m.End), m.End) // a hole is always followed by a segment
	for _, run := range r {
		if run.Start > m.End {
			out.add(run.Epoch, run.Start)
		}
	}
	return out
}
