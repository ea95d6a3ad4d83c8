package well

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
)

const (
	// nodeOverhead is for the files that a node has without any replica, mainly its journals.
	nodeOverhead = 64 << 20
	// replicaOverhead is for the manifests, indexes and producer states of a replica, in addition to a tenth of its
	// segments.
	replicaOverhead = 1 << 20
)

// alwaysKept are the names in aside/ that are no replica, and stay until an operator deletes them: the records and Raft
// entries that the cluster has lost, a damaged promise journal, and blocks of the write journal that fit no segment.
var alwaysKept = []string{"committed-*", "replaced-raft-*", "forked-raft-*", "journal.*", "write-journal"}

func (n Node) check(ranges map[string]Range) (findings []string) {
	var overhead int64
	for _, name := range slices.Sorted(maps.Keys(n.Entries)) {
		e, why := n.Entries[name], ""
		switch dir, base, _ := strings.Cut(name, "/"); {
		case base == "":
			overhead += e.bytes()
		case dir == layout.RangesDir:
			why = n.whyTooLarge(e, ranges[base])
		case dir == layout.AsideDir:
			why = n.whyNotKept(base, e, ranges)
		case dir == layout.StagingDir:
			why = "the copy of a repair was left behind"
		default:
			why = "it was deleted, but is still on the disk"
		}
		if why != "" {
			findings = append(findings, fmt.Sprintf("%s has %d bytes in %s: %s", n.Name, e.bytes(), name, why))
		}
	}
	if overhead > nodeOverhead {
		findings = append(findings, fmt.Sprintf("%s has %d bytes that belong to no replica, expected at most %d", n.Name,
			overhead, nodeOverhead))
	}
	return findings
}

// whyTooLarge compares the directory of a replica with the catalogue. The metadata does not have the size of the
// segments after it, so those count as they are.
func (n Node) whyTooLarge(e Entry, r Range) string {
	if !slices.Contains(r.Voters, n.Name) && !slices.Contains(r.Others, n.Name) {
		return "the metadata has no such replica on this node"
	}
	var open, sealed, other int64
	for file, size := range e.Files {
		switch name, isLog := manifest.ParseName(file, layout.Log); {
		case isLog && int64(name.Base) >= r.SealedEnd:
			open += size
		case isLog || strings.HasSuffix(file, layout.Part):
			sealed += size
		default:
			other += size
		}
	}
	if sealed > r.SealedBytes+r.SealedBytes/10 {
		return fmt.Sprintf("its sealed segments have %d bytes, those in the catalogue of %s %d", sealed, r.Name,
			r.SealedBytes)
	}
	if limit := replicaOverhead + (open+sealed)/10; other > limit {
		return fmt.Sprintf("%d bytes are no segments, expected at most %d", other, limit)
	}
	return ""
}

// whyNotKept returns why an entry of aside/ should be gone, or "" if vtop is right to keep it.
func (n Node) whyNotKept(name string, e Entry, ranges map[string]Range) string {
	if dir, isNote := strings.CutSuffix(name, layout.Why); isNote {
		if _, ok := n.Entries[path.Join(layout.AsideDir, dir)]; ok {
			return "" // the directory decides
		}
	}
	matches := func(pattern string) bool { ok, _ := path.Match(pattern, name); return ok }
	dir, _, _ := strings.Cut(name, ".")
	r, known := ranges[dir]
	switch {
	case slices.ContainsFunc(alwaysKept, matches), slices.ContainsFunc(n.Keeps, matches), e.Damaged, r.LostRecords:
		return ""
	case known:
		return "it was set aside, and " + r.Name + " has all its committed records"
	}
	return "it was set aside, and belongs to no range that exists"
}
