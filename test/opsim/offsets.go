package opsim

import (
	"fmt"

	"github.com/vtop-log/vtop"
)

// lineage has the records that clients have seen in one topic, in all of its histories and in all clusters. A recovery,
// an undelete and a restore under the topic's own name continue a lineage. Only an unmarked copy of a disk ends it.
type lineage struct {
	values map[vtop.Offset]string
	end    vtop.Offset
}

func newLineage() *lineage { return &lineage{values: map[vtop.Offset]string{}} }

// noteLoss follows a recovery or a restore. A consumer may be at any offset that the lineage has had.
func (t *topic) noteLoss() { t.lostAt = t.lineage.end }

// acknowledge adds a new record. It returns an error if a consumer could skip it, or has seen another one in its place.
func (t *topic) acknowledge(r record) error {
	if old, used := t.lineage.values[r.offset]; used {
		return fmt.Errorf("record %s of %s has offset %d, at which clients have seen %s", r.value, t.name, r.offset, old)
	}
	if r.offset < t.lostAt {
		return fmt.Errorf("record %s of %s has offset %d, but consumers may be at %d", r.value, t.name, r.offset, t.lostAt)
	}
	t.lineage.values[r.offset], t.lineage.end = r.value, max(t.lineage.end, r.offset+1)
	t.records = append(t.records, r)
	return nil
}

// endLineages is for a cluster that runs on a copy of a disk, and does not know that.
func (m *model) endLineages() {
	for _, t := range m.topics {
		t.lineage, t.lostAt = newLineage(), 0
	}
}
