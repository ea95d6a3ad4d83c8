package backup

import (
	"slices"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestAddLostInBackup_OffsetsAboveTheKnownLoss(t *testing.T) {
	known := adminapi.LostOffsets{From: 100, To: 150}
	for end, want := range map[int64][]adminapi.LostOffsets{
		adminapi.Unknown: {known},
		150:              {known},
		210:              {known, {From: 150, To: 210, Promised: true}},
	} {
		plan := &adminapi.RecoverPlan{KeepEnd: 100, Lost: []adminapi.LostOffsets{known},
			Backup: &adminapi.RangeBackup{To: end}}
		if addLostInBackup(plan); !slices.Equal(plan.Lost, want) {
			t.Errorf("with a point that ends at %d, %v are lost, want %v", end, plan.Lost, want)
		}
	}
}
