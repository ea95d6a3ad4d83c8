//go:build cluster

package volume

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

func TestMain(m *testing.M) {
	Main()
	m.Run()
}

func mount(t *testing.T) *Volume {
	v, err := New(t, Cloud)
	if err != nil {
		t.Skipf("did not run: %v", err)
	}
	return v
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Each case takes about a second, and a busy machine only makes it slower.
func TestVolume_ImposesItsLimits(t *testing.T) {
	v := mount(t)
	file, err := os.OpenFile(filepath.Join(v.Dir, "file"), os.O_CREATE|os.O_RDWR|unix.O_DIRECT, 0o600)
	must(t, err)
	defer file.Close()
	block, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE) // aligned
	must(t, err)
	defer func() { must(t, unix.Munmap(block)) }()
	copy(block, harness.Payload(1, len(block)))
	for _, c := range []struct {
		name         string
		count, bytes int
		sync         bool
		least        time.Duration
	}{
		{"125 MB a second", 125, 1 << 20, false, time.Second - burst},
		{"3,000 writes a second", 3000, 4096, false, time.Second - burst},
		{"1 ms for a sync", 1000, 4096, true, time.Second},
	} {
		before, _ := measure.ReadDiskWork(v.Dir)
		cpu, began := measure.CPU(t, []int{v.PID}), time.Now()
		for i := range c.count {
			_, err := file.WriteAt(block[:c.bytes], int64(i*c.bytes))
			if must(t, err); c.sync {
				must(t, unix.Fdatasync(int(file.Fd())))
			}
		}
		took := time.Since(began)
		after, _ := measure.ReadDiskWork(v.Dir)
		t.Logf("%s: %s, with %s of CPU in the model", c.name, took, measure.CPU(t, []int{v.PID})-cpu)
		if writes := after.Since(before).Writes; took < c.least || writes < uint64(c.count) {
			t.Errorf("%s: the device counts %d writes in %s, want at least %d and %s", c.name, writes, took, c.count, c.least)
		}
		must(t, file.Sync())
	}
	must(t, v.Trim())
	want := bytes.Clone(block)
	clear(block)
	if _, err := file.ReadAt(block, 100<<20); err != nil || !bytes.Equal(block, want) {
		t.Errorf("a read ended with %v, or returned other bytes than were written", err)
	}
}

func TestVolume_LeavesNothing(t *testing.T) {
	t.Run("mounted", func(t *testing.T) { mount(t) })
	if left := harness.Leftovers(); len(left) > 0 {
		t.Errorf("the volume has left %q", left)
	}
}

func TestVolume_EndsWithAKilledProcess(t *testing.T) {
	const victimVariable = "VTOP_VOLUME_VICTIM"
	v := mount(t)
	if os.Getenv(victimVariable) != "" {
		fmt.Println(filepath.Dir(v.Dir))
		time.Sleep(time.Minute)
		return
	}
	victim := exec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
	victim.Env = append(os.Environ(), victimVariable+"=1")
	output, err := victim.StdoutPipe()
	must(t, err)
	must(t, victim.Start())
	base, err := bufio.NewReader(output).ReadString('\n')
	must(t, err)
	base = strings.TrimSpace(base)
	_, err = os.Stat(filepath.Join(base, mountName, "lost+found"))
	must(t, err)
	must(t, victim.Process.Kill())
	_ = victim.Wait()
	harness.Eventually(t, time.Minute, "the end of the volume", func() error {
		if _, err := os.Stat(base); err == nil {
			return fmt.Errorf("%s exists", base)
		}
		return nil
	})
}
