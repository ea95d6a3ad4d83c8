package main

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestResetTo(t *testing.T) {
	now := time.Date(2026, 2, 14, 8, 0, 0, 0, time.UTC)
	for _, row := range []struct {
		to   string
		want adminapi.ResetRequest // without To: refused
	}{
		{"earliest", adminapi.ResetRequest{To: adminapi.ToEarliest}},
		{"latest", adminapi.ResetRequest{To: adminapi.ToLatest}},
		{"0", adminapi.ResetRequest{To: adminapi.ToOffset}},
		{"12", adminapi.ResetRequest{To: adminapi.ToOffset, Offset: 12}},
		{"2026-02-14T09:30:00.5+02:00",
			adminapi.ResetRequest{To: adminapi.ToTime, Time: time.Date(2026, 2, 14, 7, 30, 0, 500_000_000, time.UTC)}},
		{"-1h", adminapi.ResetRequest{To: adminapi.ToTime, Time: now.Add(-time.Hour)}},
		{"-1h30m", adminapi.ResetRequest{To: adminapi.ToTime, Time: now.Add(-90 * time.Minute)}},
		{"-250ms", adminapi.ResetRequest{To: adminapi.ToTime, Time: now.Add(-250 * time.Millisecond)}},
		{"-7d", adminapi.ResetRequest{To: adminapi.ToTime, Time: now.AddDate(0, 0, -7)}},
		{"-1w", adminapi.ResetRequest{To: adminapi.ToTime, Time: now.AddDate(0, 0, -7)}},
		{"-60d12h", adminapi.ResetRequest{To: adminapi.ToTime, Time: now.Add(-1452 * time.Hour)}},
		{"@1771056000000", adminapi.ResetRequest{To: adminapi.ToTime, Time: now}},
		{"end", adminapi.ResetRequest{To: adminapi.ToLatest}},
		{" Latest", adminapi.ResetRequest{To: adminapi.ToLatest}},
		{to: ""},
		{to: "-"},
		{to: "-5"},
		{to: "--1h"},
		{to: "-+1h"},
		{to: "1h"},
		{to: "-65536d"},
		{to: "-57y"},
		{to: "2026-02-14"},
		{to: "2026-02-14T08:00:00"},
		{to: "1969-12-31T23:59:59Z"},
		{to: "-500000h"}, // before 1970
	} {
		var got adminapi.ResetRequest
		err := records.ParseReset(&got, row.to, now)
		if (err == nil) != (row.want.To != "") || got != row.want {
			t.Errorf("--to %q: %+v, %v, want %+v", row.to, got, err, row.want)
		}
	}
}

func TestPosition_ATypographicMinusCountsFromTheEnd(t *testing.T) {
	for _, text := range []string{"-2", "−2", "–2"} {
		if got, err := records.ParsePosition("from", text, time.Now()); err != nil || got != records.BeforeEnd(2) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}
