package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestLoad_PinIdleSetsRepairHold(t *testing.T) {
	file := filepath.Join(t.TempDir(), "vtopd.toml")
	if err := os.WriteFile(file, []byte(`pin-idle = "7m"`), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		env  map[string]string
		args []string
		want time.Duration
	}{
		"flag":                      {nil, []string{"--pin-idle=5m"}, 5 * time.Minute},
		"variable":                  {map[string]string{"VTOP_PIN_IDLE": "6m"}, nil, 6 * time.Minute},
		"file":                      {nil, []string{"--config", file}, 7 * time.Minute},
		"a short time is raised":    {nil, []string{"--pin-idle=1s"}, 5 * time.Second},
		"the current flag wins":     {nil, []string{"--config", file, "--repair-hold=2m"}, 2 * time.Minute},
		"the current variable wins": {map[string]string{"VTOP_REPAIR_HOLD": "1m"}, []string{"--pin-idle=5m"}, time.Minute},
	} {
		if c, err := loadArgs(t, tc.env, tc.args...); err != nil || c.RepairHold != tc.want {
			t.Errorf("%s: got %s, %v, want %s", name, c.RepairHold, err, tc.want)
		}
	}
	if _, err := loadArgs(t, nil, "--pin-idle=0s"); err == nil {
		t.Error("--pin-idle=0s was accepted")
	}
}

func TestPinIdle_IsHiddenAndWarnsInTheLogFormat(t *testing.T) {
	c := defaults()
	c.pinIdle, c.Logs.Format = time.Minute, "json"
	var out strings.Builder
	if err := c.useFormerSettings(nil, &out); err != nil || out.Len() > 0 {
		t.Errorf("without pin-idle: %q, %v", &out, err)
	}
	err := c.useFormerSettings(map[string]string{"pin-idle": "1m"}, &out)
	if err != nil || !json.Valid([]byte(out.String())) || !strings.Contains(out.String(), "use repair-hold") {
		t.Errorf("want one JSON line that names repair-hold, got %q, %v", &out, err)
	}
	if strings.Contains(rootCommand().UsageString(), "pin-idle") {
		t.Error("the help shows --pin-idle")
	}
}
