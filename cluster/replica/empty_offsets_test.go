package replica

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

// wantEmpty checks every part of a log against a picture with one letter for each offset: r is a record, and a dot an
// empty offset.
func wantEmpty(t *testing.T, leader *node, r vtop.Range, picture string) {
	t.Helper()
	var positions []vtop.Offset
	for last := range vtop.Offset(len(picture)) {
		positions = append(positions, last)
		together := countEmpty(t.Context(), leader.store.Get(r), positions, last+1)
		for _, from := range positions {
			alone := countEmpty(t.Context(), leader.store.Get(r), []vtop.Offset{from}, last+1)
			want := int64(strings.Count(picture[from:last+1], "."))
			if alone.From(from) != want || together.From(from) != want {
				t.Errorf("%s from %d to %d: counts %v and %v, want %d", picture, from, last, alone, together, want)
			}
		}
		rest := strings.TrimLeft(picture[last:], ".")
		next, found := leader.engine.NextRecord(t.Context(), r, last)
		if int(next) != len(picture)-len(rest) || found != (rest != "") {
			t.Errorf("%s from %d: the next record is at %d, found %v", picture, last, next, found)
		}
	}
}

func TestEmptyOffsets_AreMarkersAndAbortedRecords(t *testing.T) {
	c, r, a, _ := txnCluster(t)
	x, y := c.txnClient("x", true), c.txnClient("y", true)
	x.write(a, "x=1 x=2")
	y.write(a, "y=1 y=2")
	c.sealTail(a)
	x.commit()
	y.abort()
	c.wantCommitted(a.fetchLeader, 6, "x=1 x=2")
	y.write(a, "y=3")
	y.commit()
	c.wantCommitted(a.fetchLeader, 8, "x=1 x=2 y=3")
	x.write(a, "x=open")
	wantEmpty(t, a, r, "rr....r.")
	if got := countEmpty(t.Context(), a.store.Get(r), []vtop.Offset{7}, 9).From(7); got != 1 {
		t.Errorf("%d empty offsets for a marker and a record that may still be committed, want 1", got)
	}
}

func TestEmptyOffsets_AreTheGapsOfCompaction(t *testing.T) {
	c := newTable(t)
	for _, records := range []string{"a=1 b=1 a=2 c=1", "a=3", "c=2 a=4"} {
		if res := c.answer(c.leader().send(c.id, -1, keyed(nil, records))); res.Err != nil {
			t.Fatal(res.Err)
		}
		c.sealTail(c.leader())
	}
	c.compact()
	c.want("1:b=1 5:c=2 6:a=4")
	wantEmpty(t, c.leader(), c.id, ".r...rr")
}

func TestEmptyOffsets_CountEndsOnceALossIsCertain(t *testing.T) {
	c, r, a, _ := txnCluster(t)
	x := c.txnClient("x", true)
	for range 5 {
		x.write(a, "x="+strings.Repeat("v", maxRecordBytes/4))
	}
	x.commit()
	x.write(a, "x=next")
	for from, want := range map[vtop.Offset]int64{0: 0, 3: 1} {
		if got := countEmpty(t.Context(), a.store.Get(r), []vtop.Offset{from}, 6).From(from); got != want {
			t.Errorf("from %d: %d empty offsets, want %d", from, got, want)
		}
	}
}
