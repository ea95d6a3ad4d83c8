package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/configfile"
)

func numberedLines(format string, n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprintf(format, i))
	}
	return lines
}

func TestReadFile_ReportsTheFirstFewMistakes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "vtopd.toml")
	for _, format := range []string{"setting-%d = 1", "setting-%d = “a”"} {
		writePrivate(t, path, strings.Join(numberedLines(format, 3000), "\n"))
		_, err := merged("VTOP_CONFIG", path)
		if text := fmt.Sprint(err); !strings.Contains(text, "vtopd.toml:") || strings.Count(text, "\n") > 10 {
			t.Errorf("%s: got %d lines: %.200s", format, strings.Count(text, "\n"), text)
		}
	}
}

// DecodeTOML returns only the beginning of a very long file, which must not pass for all of it.
func TestReadFile_ReadsMoreLinesThanThereAreSettings(t *testing.T) {
	names := 0
	eachSetting(func(*pflag.Flag) { names++ })
	text := strings.Join(numberedLines("setting-%d = 1", 2*names), "\n")
	if values, _, err := configfile.DecodeTOML("f", []byte(text)); err != nil || len(values) != 2*names {
		t.Errorf("got %d of %d settings (%v): raise maxSettings", len(values), 2*names, err)
	}
}

func TestStrayVariables_NamesTheFirstFew(t *testing.T) {
	var log strings.Builder
	warnOfStrayVariables(hclog.New(&hclog.LoggerOptions{Output: &log}), numberedLines("VTOP_SETTING_%d=1", 3000))
	if text := log.String(); strings.Count(text, "\n") > 11 || !strings.Contains(text, "2990 more") {
		t.Errorf("got %d lines: %.200s", strings.Count(text, "\n"), text)
	}
}
