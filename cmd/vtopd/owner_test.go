package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWarnOfOtherOwner_NamesTheRemedy(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	var same, other strings.Builder
	warnOfOtherOwner(&same, dir, os.Geteuid())
	warnOfOtherOwner(&other, dir, os.Geteuid()+1)
	want := fmt.Sprintf("chown -R %d:", os.Geteuid())
	if same.Len() > 0 || !strings.Contains(other.String(), want) || !strings.HasSuffix(other.String(), dir+"\"\n") {
		t.Errorf("the owner gets %q, want nothing. Another user gets %q, want %q and the directory", &same, &other, want)
	}
}
