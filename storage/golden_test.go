package storage

import (
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// The bytes on disk are pinned: a change needs a new version number and code that reads the old one.
func TestFormat_Golden(t *testing.T) {
	x := newIndex(10)
	x.add(5, 0, 100)
	x.add(9, 61, 50)
	s := openStore(t, vfs.NewCrashFS(1))
	ok(t, s.SetCluster(vtop.UUID{2}))
	_, err := s.Stage(testRange(3))
	ok(t, err)
	stage, err := vfs.ReadFile(s.fs, filepath.Join(layout.StagingPath(s.dir, testRange(3)), layout.StageFile),
		codec.MaxFile)
	ok(t, err)
	for name, got := range map[string][]byte{
		"identity":   Identity{vtop.UUID{1}, vtop.UUID{2}, 3, 0}.encode(),
		"identity2":  Identity{vtop.UUID{1}, vtop.UUID{2}, 3, 2}.encode(),
		"replica":    replicaMeta{vtop.UUID{2}, testRange(3), 7, 100, 9}.encode(),
		"index":      x.encode(5, 200),
		"hole":       codec.Encode(magicHole, []byte("its file is missing")),
		"checkpoint": sampleCheckpoint(),
		"stage":      stage,
	} {
		file := filepath.Join("testdata", name+".golden")
		if *update {
			ok(t, os.MkdirAll("testdata", 0o755))
			ok(t, os.WriteFile(file, []byte(lines(hex.EncodeToString(got))), 0o644))
		}
		want, err := os.ReadFile(file)
		ok(t, err)
		if string(want) != lines(hex.EncodeToString(got)) {
			t.Errorf("%s is\n%swant\n%s", name, lines(hex.EncodeToString(got)), want)
		}
	}
}

// lines breaks hexadecimal digits into lines of 32 bytes.
func lines(digits string) string {
	var b strings.Builder
	for len(digits) > 64 {
		b.WriteString(digits[:64] + "\n")
		digits = digits[64:]
	}
	b.WriteString(digits + "\n")
	return b.String()
}
