package feature

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestTable_HasEveryLevelInOrder(t *testing.T) {
	level := uint32(First)
	for _, f := range All() {
		if f.Level() != level && f.Level() != level+1 {
			t.Errorf("%s has level %d after a feature of level %d", f, f.Level(), level)
		}
		level = f.Level()
		if named, ok := Named(f.String()); !ok || named != f || f.String() == "" || f.Summary() == "" {
			t.Errorf("feature %d needs a name of its own and a summary: it has %q and %q", f, f, f.Summary())
		}
	}
	if level != Max {
		t.Errorf("the last feature has level %d, but Max is %d", level, Max)
	}
}

func TestRequire_NamesTheCommandThatEnablesAFeature(t *testing.T) {
	if err := Require(RecordedLevel, RecordedLevel.Level(), "this"); err != nil {
		t.Errorf("at the feature's level: %v", err)
	}
	err := Require(RecordedLevel, uint32(First), "this")
	for _, want := range []string{"this needs feature level 2", "is at 1", "vtopctl upgrade finalize"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("below the feature's level: got %v, want an error with %q", err, want)
		}
	}
}

func TestTable_IsOnTheUpgradePage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range All() {
		if row := fmt.Sprintf("| %d | `%s` | ", f.Level(), f); !strings.Contains(string(page), row) {
			t.Errorf("docs/upgrade.md lacks the row %s%s |", row, f.Summary())
		}
	}
}
