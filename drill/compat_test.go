package drill

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func TestCompat_RunTakesAndFillsTheFormerFields(t *testing.T) {
	cfg := Config{Kind: "repair", AtOnce: 2}
	if err := cfg.Check(); err != nil || cfg.Parallel != 2 {
		t.Errorf("AtOnce 2 gave Parallel %d, %v", cfg.Parallel, err)
	}
	_, r := drillUntil(t, "leader-kill", func(*fakeAdmin, *Config) {}, faults(1))
	if len(r.Blows) == 0 || len(r.Blows) != len(r.Faults) || r.Down.Blows != len(r.Faults) ||
		r.Blows[0].WholeMS != r.Faults[0].HealthyMS {
		t.Errorf("former %+v, current %+v, %+v", r.Blows, r.Faults, r.Down)
	}
}

func TestCompat_JSONHasBothNames(t *testing.T) {
	data, err := json.Marshal(sample())
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"faults":[{`, `"blows":[{`, `"faults":2`, `"blows":2`, `"healthy_ms":1500`,
		`"whole_ms":1500`} {
		if !bytes.Contains(data, []byte(want)) {
			t.Errorf("no %s in %s", want, data)
		}
	}
}

func TestCompat_ReportWithOnlyTheFormerNamesIsJudgedAndDrawn(t *testing.T) {
	var r Report
	saved := `{"drill":"leader-kill","blows":[{"n":1,"what":"kill of n7","whole_ms":1500}],"checks":[{"held":true}]}`
	if err := json.Unmarshal([]byte(saved), &r); err != nil {
		t.Fatal(err)
	}
	var text, page strings.Builder
	r.Draw(&text)
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	if !r.Held() || r.Verdict() != "1 leader killed, nothing lost" || !strings.Contains(text.String(), "1.5s") ||
		!strings.Contains(page.String(), "kill of n7") {
		t.Errorf("held %t, verdict %q\n%s", r.Held(), r.Verdict(), &text)
	}
}
