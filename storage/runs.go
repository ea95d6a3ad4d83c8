package storage

import (
	"slices"

	"github.com/vtop-log/vtop"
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

// with returns a copy that includes the epochs from a segment's manifest.
func (r epochRuns) with(m *manifest.Manifest) (out epochRuns) {
	for _, run := range r {
		if run.Start < m.Base {
			out.add(run.Epoch, run.Start)
		}
	}
	for _, run := range m.Runs {
		out.add(run.Epoch, run.Start)
	}
	out.add(r.at(m.End), m.End) // a hole is always followed by a segment
	for _, run := range r {
		if run.Start > m.End {
			out.add(run.Epoch, run.Start)
		}
	}
	return out
}
