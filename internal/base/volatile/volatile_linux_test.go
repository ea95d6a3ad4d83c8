package volatile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func diskDir(t *testing.T) string {
	dir := t.TempDir()
	if kind := readMounts().inMemory(dir); kind != "" {
		t.Skipf("did not run: %s is on %s", dir, kind)
	}
	return dir
}

func wantFound(t *testing.T, got []Dir, want ...Dir) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFind_FollowsLinksAndMissingDirectories(t *testing.T) {
	const missing = "/dev/shm/vtop-missing/dir"
	if readMounts().holding("/dev/shm").kind != "tmpfs" {
		t.Skip("did not run: /dev/shm is not a tmpfs")
	}
	disk := diskDir(t)
	wantFound(t, Find(disk, disk+"/journal", disk+"/backups"))
	wantFound(t, Find(missing, "", ""), Dir{DataDir, missing, "tmpfs"})
	wantFound(t, Find(disk, missing, missing), Dir{JournalDir, missing, "tmpfs"}, Dir{Store, missing, "tmpfs"})

	check(t, os.Symlink("loop", disk+"/loop"))
	wantFound(t, Find(disk+"/loop", "", ""))
	check(t, os.Symlink(missing, disk+"/dangling"))
	check(t, os.Symlink("dangling", disk+"/raft"))
	check(t, os.Mkdir(disk+"/store", 0o750))
	check(t, os.Symlink("/dev/shm", disk+"/store/ranges"))
	wantFound(t, Find(disk, "", ""), Dir{DataDir, disk + "/store/ranges", "tmpfs"}, Dir{DataDir, disk + "/raft", "tmpfs"})
}

func TestFind_Mounts(t *testing.T) {
	disk := diskDir(t)
	mountAt := func(name, source, kind string, flags uintptr, options string) string {
		dir := filepath.Join(disk, name)
		check(t, os.MkdirAll(dir, 0o750))
		if err := unix.Mount(source, dir, kind, flags, options); err != nil {
			t.Skipf("did not run: mount %s: %v", kind, err)
		}
		t.Cleanup(func() { check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
		return dir
	}
	overlay := func(name, layers string) string {
		for _, dir := range []string{disk + "/lower", layers + "/upper", layers + "/work"} {
			check(t, os.MkdirAll(dir, 0o750))
		}
		return mountAt(name, "overlay", "overlay", 0,
			"lowerdir="+disk+"/lower,upperdir="+layers+"/upper,workdir="+layers+"/work")
	}
	memory := mountAt("in memory", "none", "ramfs", 0, "")
	wantFound(t, Find(memory, "", ""), Dir{DataDir, memory, "ramfs"})

	one := mountAt("a b/store/ranges/one", memory, "", unix.MS_BIND, "")
	mountAt("a b/unrelated", memory, "", unix.MS_BIND, "")
	wantFound(t, Find(disk+"/a b", "", ""), Dir{DataDir, one, "ramfs"})

	wantFound(t, Find(mountAt("in memory/disk", t.TempDir(), "", unix.MS_BIND, ""), "", ""))
	wantFound(t, Find(overlay("on disk", disk), "", ""))
	over := overlay("over", mountAt("tmp fs", "none", "tmpfs", 0, ""))
	wantFound(t, Find(over, "", ""), Dir{DataDir, over, "overlay on tmpfs"})
}

func TestDevice_InMemory(t *testing.T) {
	sys := t.TempDir()
	for _, dir := range []string{"zram0", "ram1/ram1p1", "sda/sda1", "dm-0/slaves/zram0", "md0/slaves/ram0",
		"md0/slaves/sda"} {
		check(t, os.MkdirAll(filepath.Join(sys, dir), 0o750))
	}
	check(t, os.WriteFile(sys+"/sda/sda1/partition", nil, 0o640))
	for dir, want := range map[string]string{"zram0": "zram0", "ram1/ram1p1": "ram1p1", "sda/sda1": "",
		"dm-0": "dm-0 on zram0", "md0": "", "missing": ""} {
		if got := mounts(nil).device(filepath.Join(sys, dir), maxLayers); got != want {
			t.Errorf("%s: got %q, want %q", dir, got, want)
		}
	}
}

func TestCompare_FollowsBindMounts(t *testing.T) {
	table := parseMounts(`1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 8:1 /missing/data/backups /missing/store rw - ext4 /dev/sda1 rw
3 1 8:2 /missing/data/backups /missing/other rw - ext4 /dev/sda2 rw`)
	for store, want := range map[string]Nesting{"/missing/store/a": Inside, "/missing/other": Apart, "/missing": Around} {
		if got := table.compare(store, "/missing/data"); got != want {
			t.Errorf("%s: got %d, want %d", store, got, want)
		}
	}
}
