package drill

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func render(t *testing.T, r *Report) string {
	t.Helper()
	var page bytes.Buffer
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	return page.String()
}

func TestPage_StartsWithTheVerdictAndThreeFigures(t *testing.T) {
	r := sample()
	r.Load.Acked, r.Down.WorstMS = 1_002_030, 1399
	rest := render(t, r)
	for _, want := range []string{"<body>\n" + `<h1 class="good">2 leaders killed, nothing lost</h1>`,
		"<b>1,002,030</b>records", "<b>310 ms</b>typical pause", "<b>1.4 s</b>longest pause", `class="chart"`} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order", want)
		}
	}
	r.Checks[0].Held = false
	if page := render(t, r); strings.Contains(page, "nothing lost") || !strings.Contains(page, `<h1 class="bad">FAILED`) {
		t.Error("the page of a failed drill does not start with the failure")
	}
}

func TestPage_ShowsOutages(t *testing.T) {
	r := sample()
	r.Seconds[3] = Second{At: 3, P50MS: -1, P99MS: -1}
	r.Faults[1].DownMS = -1
	p := r.page()
	if parts := p.latency().Lines[0].Parts; len(parts) != 2 {
		t.Errorf("got latency line %q, want a gap in the second without acknowledgements", parts)
	}
	if m := p.Marks[1]; m.PauseX+m.PauseW != 100 {
		t.Errorf("got %+v, want a pause that lasts until the end of the chart", m)
	}
}

//go:embed testdata/layout.js
var layoutScript string

// A real browser lays out a normal and a crowded report at two widths, and testdata/layout.js measures the result.
func TestPage_IsReadableInABrowser(t *testing.T) {
	browser, err := exec.LookPath("chromium-headless-shell")
	if err != nil || testing.Short() {
		t.Skip("did not run: needs chromium-headless-shell, and a run without -short")
	}
	crowded := sample()
	crowded.TookMS, crowded.Load.Acked, crowded.Topic = 3_600_000, maxRecords, strings.Repeat("topic", 40)
	for i := range 120 {
		crowded.Faults = append(crowded.Faults, Fault{N: i + 3, What: crowded.Topic, AtMS: 9100 + int64(i)*30_000})
	}
	crowded.DefaultClient = sampleDefaultClient()
	frames := "<!doctype html><script>" + layoutScript + "</script>"
	for _, r := range []*Report{sample(), crowded} {
		for _, width := range []int{420, 1200} {
			frames += fmt.Sprintf(`<iframe width="%d" srcdoc="%s"></iframe>`, width, html.EscapeString(render(t, r)))
		}
	}
	path := filepath.Join(t.TempDir(), "frames.html")
	if err := os.WriteFile(path, []byte(frames), 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for setting, scheme := range []string{"dark", "light"} {
		out, err := exec.CommandContext(ctx, browser, "--no-sandbox", "--disable-gpu", "--dump-dom",
			fmt.Sprintf("--blink-settings=preferredColorScheme=%d", setting), "file://"+path).Output()
		if want := "4 " + scheme + " pages, 0 problems"; err != nil || !bytes.Contains(out, []byte(want)) {
			t.Errorf("want %q, got error %v and:\n%.3000s", want, err, out)
		}
	}
}
