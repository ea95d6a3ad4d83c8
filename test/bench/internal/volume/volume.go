// Package volume mounts a model of a cloud volume: a real ext4 on a loop device, whose file is served through FUSE by a
// process that delays the requests. It needs root, and a TestMain that calls Main.
package volume

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The names in a volume's directory: the file that FUSE covers, and the mount point of ext4.
const deviceName, mountName = "device", "mnt"

// Volume is a mounted file system. It is removed when the test ends, or the test's process.
type Volume struct {
	// Dir is where it is mounted.
	Dir string
	// PID is the process of the model.
	PID int
}

// New mounts an empty volume. An error means that the machine does not support that.
func New(t testing.TB, limits Limits) (*Volume, error) {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil, errors.New("mounting a volume needs root")
	}
	base, err := os.MkdirTemp("", fmt.Sprintf("vtop-disk-%d-", os.Getpid())) // the name that harness.Leftovers finds
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { release(base) }) // the model does that itself, unless it has failed
	v, device := &Volume{Dir: filepath.Join(base, mountName)}, filepath.Join(base, deviceName)
	if err := errors.Join(os.Mkdir(v.Dir, 0o750), os.WriteFile(device, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if v.PID, err = startModel(t, order{Base: base, Limits: limits}); err != nil {
		return nil, err
	}
	// With lazy initialization, the kernel would write the tables during a measurement.
	const eager = "lazy_itable_init=0,lazy_journal_init=0"
	if err := run("mkfs.ext4", "-q", "-F", "-b", "4096", "-E", eager, device); err != nil {
		return nil, err
	}
	return v, run("mount", "-t", "ext4", "-o", "loop,noatime", device, v.Dir)
}

// startModel returns when the model has mounted its file.
func startModel(t testing.TB, o order) (pid int, err error) {
	self, errSelf := os.Executable()
	text, errText := json.Marshal(o)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), orderVariable+"="+string(text))
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it must outlive a Ctrl-C, to unmount
	input, errInput := cmd.StdinPipe()
	output, errOutput := cmd.StdoutPipe()
	if err := errors.Join(errSelf, errText, errInput, errOutput, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = input.Close()
		defer time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
		if err := cmd.Wait(); err != nil {
			t.Errorf("the model of the volume in %s: %v", o.Base, err)
		}
	})
	if refusal, err := io.ReadAll(output); err != nil || len(refusal) > 0 {
		return 0, errors.Join(err, fmt.Errorf("the model of a volume needs FUSE: %s", refusal))
	}
	return cmd.Process.Pid, nil
}

// Trim returns the space of deleted files to the disk that stores the volume.
func (v *Volume) Trim() error {
	unix.Sync() // ext4 frees blocks only at a commit
	return run("fstrim", v.Dir)
}

// release unmounts what is mounted in a volume's directory, and removes it. The loop device detaches itself.
//
// Another process has to unmount, because the model could not exit while one of its threads waits for its own file.
func release(base string) {
	for _, name := range []string{mountName, deviceName} {
		path := filepath.Join(base, name)
		_ = run("umount", "--lazy", "--no-canonicalize", path)
		_ = os.Remove(path)
	}
	_ = os.Remove(base)
}

func run(program string, args ...string) error {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, strings.TrimSpace(string(out)))
	}
	return nil
}
