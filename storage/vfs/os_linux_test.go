package vfs

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// df is the reference for the size of a file system. The second case is the same file system as virtiofs would report
// it: with a preferred write size of 1 MiB.
func TestFree_CountsLikeDf(t *testing.T) {
	dir := t.TempDir()
	out, err := exec.Command("df", "-P", "-k", dir).Output()
	if err != nil {
		t.Skipf("cannot run df: %v", err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	want, err := strconv.ParseUint(strings.Fields(lines[len(lines)-1])[1], 10, 64)
	if err != nil {
		t.Fatalf("df printed %q: %v", out, err)
	}
	if _, total, err := OS().Free(dir); err != nil || (total+1023)/1024 != want {
		t.Errorf("%d bytes (%v), but df reports %d KiB", total, err, want)
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	st.Bsize, st.Bavail = 1<<20, st.Blocks
	if free, total := spaceOf(&st); (total+1023)/1024 != want || free != total {
		t.Errorf("with writes of 1 MiB: %d of %d bytes are free, but df reports %d KiB", free, total, want)
	}
}
