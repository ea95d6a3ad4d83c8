package restore

import (
	"testing"

	"github.com/vtop-log/vtop/fsm"
)

func TestFinalPoint(t *testing.T) {
	b := fsm.Backups{Final: []uint64{1, 2, 3, 5}, Points: []fsm.Point{
		{ID: 1, Index: 10}, {ID: 3, Index: 30}, {ID: 2, Index: 20}, {ID: 4, Index: 35}, {ID: 5, Index: 50},
	}}
	for name, row := range map[string]struct {
		stone fsm.Tombstone
		want  uint64
	}{
		"the named one":                     {fsm.Tombstone{HiddenAt: 15, Index: 40, Point: 2}, 2},
		"also if it is no longer protected": {fsm.Tombstone{HiddenAt: 15, Index: 40, Point: 4}, 4},
		"it has expired":                    {fsm.Tombstone{HiddenAt: 15, Index: 40, Point: 9}, 0},
		"none was taken":                    {fsm.Tombstone{HiddenAt: 15, Index: 40, NoPoint: true}, 0},
		"the topic was never hidden":        {fsm.Tombstone{Index: 40}, 0},
		"level 9 takes no claimed point":    {fsm.Tombstone{HiddenAt: 15, Index: 40}, 3},
		"level 9 takes no earlier point":    {fsm.Tombstone{HiddenAt: 31, Index: 40}, 0},
	} {
		if got := finalPoint(b, &row.stone); got.ID != row.want {
			t.Errorf("%s: got point %d, want %d", name, got.ID, row.want)
		}
	}
}
