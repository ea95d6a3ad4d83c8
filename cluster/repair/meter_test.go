package repair

import (
	"testing"
	"time"
)

func TestMeter_FollowsTheRate(t *testing.T) {
	var m meter
	now, total := time.Unix(1, 0), int64(0)
	for range 30 {
		total += 1 << 20
		m.update(total, now)
		now = now.Add(time.Second)
	}
	if rate := m.update(total, now); rate < 700<<10 || rate > 1<<20 {
		t.Errorf("rate %d, want 1 MiB/s", rate)
	}
	for range 200 {
		now = now.Add(time.Second)
		m.update(total, now)
	}
	if rate := m.update(total, now); rate != 0 {
		t.Errorf("rate %d without traffic", rate)
	}
}
