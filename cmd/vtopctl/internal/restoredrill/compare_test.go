package restoredrill

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// group is a name that a client may choose.
const group = "<script>\x1b[2J"

func checked(spoil func(*observed)) *Report {
	root := "01" + strings.Repeat("00", 31)
	o := &observed{
		roots:   map[segmentID][]string{{"orders/0", 0}: {root, root}},
		leases:  map[string]adminapi.Lease{"orders/0": {LogStart: 2, Floor: 10}},
		offsets: map[offsetID]adminapi.GroupOffset{{group, "orders/0"}: {Offset: 5, Metadata: "m"}},
	}
	spoil(o)
	r := new(Report)
	o.check([]adminapi.RestoredTopic{{Name: "orders", From: "orders", Replicas: 2}}, map[string]*archive.Topic{"orders": {
		Ranges: []archive.Range{{LogStart: 2, Objects: []archive.Object{{End: 10, Root: [32]byte{1}}},
			Offsets: []archive.GroupOffset{{Group: group, Offset: 5, Metadata: "m"}}}}}}, r)
	return r
}

func TestCheck_FindsEveryKindOfDifference(t *testing.T) {
	if r := checked(func(*observed) {}); r.Differences != 0 || r.Segments != 1 || r.GroupOffsets != 1 ||
		!r.Topics[0].Equal {
		t.Errorf("an equal cluster gives %+v", r)
	}
	segment, offset := segmentID{"orders/0", 0}, offsetID{group, "orders/0"}
	for name, spoil := range map[string]func(*observed){
		"another root":       func(o *observed) { o.roots[segment][1] = "02" },
		"a missing replica":  func(o *observed) { o.roots[segment] = o.roots[segment][:1] },
		"a short log":        func(o *observed) { o.leases["orders/0"] = adminapi.Lease{LogStart: 2, Floor: 9} },
		"trimmed records":    func(o *observed) { o.leases["orders/0"] = adminapi.Lease{Floor: 10} },
		"a missing offset":   func(o *observed) { delete(o.offsets, offset) },
		"another offset":     func(o *observed) { o.offsets[offset] = adminapi.GroupOffset{Offset: 6, Metadata: "m"} },
		"other metadata":     func(o *observed) { o.offsets[offset] = adminapi.GroupOffset{Offset: 5} },
		"an offset too many": func(o *observed) { o.offsets[offsetID{group, "orders/1"}] = adminapi.GroupOffset{} },
	} {
		if r := checked(spoil); r.Differences != 1 || len(r.Failures) != 1 {
			t.Errorf("%s gives %q", name, r.Failures)
		}
	}
}

func TestReport_KeepsNamesAsText(t *testing.T) {
	r := checked(func(o *observed) { clear(o.offsets) })
	r.failf("%s", group) // as in the error of a store
	var text, page strings.Builder
	r.Draw(&text)
	if err := r.HTML(&page); err != nil || strings.Contains(page.String(), "<script>") ||
		!strings.Contains(page.String(), "&lt;script&gt;") || strings.Contains(text.String(), "\x1b") {
		t.Errorf("%v:\n%s\n%s", err, &text, &page)
	}
}
