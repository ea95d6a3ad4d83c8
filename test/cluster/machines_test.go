//go:build cluster

package cluster

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

// standIns replace the programs that need a daemon or a password. apt, dpkg and the package's scripts are the real
// ones, and so is scp, with the protocol that needs no SFTP server. systemctl runs the unit's command as the unit's
// user, but without the unit's sandbox.
var standIns = map[string]string{
	"sudo": `exec "$@"`,
	"scp":  `exec /usr/bin/scp -O -S /usr/local/bin/ssh "$@"`,
	"ssh": `while [ "${1#-}" != "$1" ]; do shift; done
pid=$(cat "/srv/hosts/$1") && shift && exec nsenter --target "$pid" --mount --net --pid --root --wd sh -c "cd; $*"`,
	"systemctl": `setting() { sed -n "s/^$1=//p" /usr/lib/systemd/system/vtopd.service; }
case $* in
daemon-reload) ;;
"is-active --quiet vtopd") [ -e /run/vtopd.started ] ;;
"enable --now vtopd") [ ! -e /run/vtopd.started ] || exit 0
  touch /run/vtopd.started && cd "$(setting WorkingDirectory)" && umask "$(setting UMask)" &&
  setsid --fork setpriv --reuid "$(setting User)" --regid "$(setting Group)" --clear-groups --no-new-privs \
    $(setting ExecStart) </dev/null >>/var/log/vtopd.log 2>&1 ;;
*) echo "unexpected: systemctl $*" >&2; exit 1 ;;
esac`,
}

// boot gives a machine an overlay of the root file system, so that the real one never changes. $1 is the directory of
// all machines, and $2 that of this one. Its data disk and the store are real directories that belong to root.
const boot = `umask 022
mkdir "$2/memory" "$2/home" "$2/disk"
mount -t tmpfs tmpfs "$2/memory"
cd "$2/memory"
mkdir upper work root
mount -t overlay overlay -o "lowerdir=/,upperdir=$PWD/upper,workdir=$PWD/work" root
mount -t proc proc root/proc
mount --rbind /dev root/dev
for dir in run tmp var/lib/apt/lists; do mount -t tmpfs tmpfs "root/$dir"; done
mkdir -p root/var/lib/vtop root/mnt/backups root/srv/hosts
mount --bind "$2/home" root/root
mount --bind "$2/disk" root/var/lib/vtop
mount --bind "$1/store" root/mnt/backups
mount --bind "$1/hosts" root/srv/hosts
cp "$1"/bin/* root/usr/local/bin
[ -z "$3" ] || cp "$1"/vtop_*.deb root/root
exec chroot root sh -c 'echo booted; exec sleep infinity'`

// buildPackage makes a deb from the programs under test and the files of packaging/, without the tools of a release.
const buildPackage = `umask 022
install -D -t deb/usr/bin "$1" "$2"
install -D -m 644 -t deb/etc/vtop "$3/vtopd.toml"
install -D -m 644 -t deb/usr/lib/systemd/system "$3/vtopd.service"
install -D "$3/postinstall.sh" deb/DEBIAN/postinst
echo /etc/vtop/vtopd.toml >deb/DEBIAN/conffiles
printf 'Package: vtop\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: test\n' >deb/DEBIAN/control
dpkg-deb -Znone --build deb vtop_1_all.deb`

// machines are empty Debian machines for the nodes, and a workstation that has the package in its home directory. Each
// has its own network and mount namespaces.
type machines struct {
	t           *testing.T
	dir         string
	network     *harness.Network
	nodes       []*exec.Cmd
	workstation *exec.Cmd
}

func startMachines(t *testing.T, nodes int) *machines {
	for _, program := range []string{"apt", "dpkg-deb", "scp", "setpriv", "runuser"} {
		needs(t, program)
	}
	if _, err := os.Stat("/etc/vtop"); err == nil {
		t.Skip("did not run: vtop is installed on this machine, so the machines of the test would not be empty")
	}
	m := &machines{t: t, dir: t.TempDir(), network: harness.NewNetwork(t, nodes+1), nodes: make([]*exec.Cmd, nodes)}
	for _, name := range []string{"store", "hosts", "bin"} {
		m.check(os.Mkdir(filepath.Join(m.dir, name), 0o755))
	}
	for name, script := range standIns {
		m.check(os.WriteFile(filepath.Join(m.dir, "bin", name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	build := exec.Command("sh", "-ec", buildPackage, "sh", harness.Binary(t, "vtopd"), harness.Binary(t, "vtopctl"),
		filepath.Join(doctest.Root(t), "packaging"))
	build.Dir = m.dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the package: %v\n%s", err, out)
	}
	m.workstation = m.boot(nodes, 0, "with the package") // without a PID namespace, so that its ssh finds the nodes
	for i := range nodes {
		m.replace(i)
	}
	return m
}

func (m *machines) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// replace destroys a node's machine with all its processes, and boots an empty one at the same address.
func (m *machines) replace(i int) {
	halt(m.nodes[i])
	m.nodes[i] = m.boot(i, syscall.CLONE_NEWPID, "")
	pid := strconv.Itoa(m.nodes[i].Process.Pid)
	m.check(os.WriteFile(filepath.Join(m.dir, "hosts", m.network.Host(i)), []byte(pid), 0o644))
}

func (m *machines) boot(i int, namespaces uintptr, withPackage string) *exec.Cmd {
	dir, err := os.MkdirTemp(m.dir, "machine")
	m.check(err)
	cmd := exec.Command("nsenter", "--net=/var/run/netns/"+m.network.Namespace(i), "sh", "-ec", boot, "sh", m.dir, dir,
		withPackage)
	// With Unshareflags, Go also makes all mounts private.
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespaces, Unshareflags: syscall.CLONE_NEWNS}
	cmd.SysProcAttr.Pdeathsig, cmd.Stderr = syscall.SIGKILL, m.t.Output()
	out, err := cmd.StdoutPipe()
	m.check(err)
	m.check(cmd.Start())
	m.t.Cleanup(func() {
		log, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/var/log/vtopd.log", cmd.Process.Pid))
		if err == nil && m.t.Failed() {
			m.t.Logf("the end of the log of n%d:\n%s", i+1, log[max(0, len(log)-3000):])
		}
		halt(cmd)
	})
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		m.t.Fatalf("machine %d did not boot: %v", i+1, err)
	}
	return cmd
}

func halt(machine *exec.Cmd) {
	if machine != nil {
		_ = machine.Process.Kill() // it may have ended
		_ = machine.Wait()
	}
}

// try runs commands on the workstation. The manual's addresses stand for those of the machines.
func (m *machines) try(script string) (string, error) {
	script = strings.ReplaceAll(script, "10.0.0.", strings.TrimSuffix(m.network.Host(0), "1"))
	cmd := exec.CommandContext(m.t.Context(), "nsenter", "--target", strconv.Itoa(m.workstation.Process.Pid), "--mount",
		"--net", "--root", "--wd", "timeout", "300", "bash", "-euo", "pipefail", "-c", "cd\n"+script)
	cmd.Env, cmd.WaitDelay = []string{"HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run is try for commands that must succeed, and print all of says.
func (m *machines) run(script string, says ...string) string {
	m.t.Helper()
	out, err := m.try(script)
	if m.t.Logf("%s\n%s", script, out); err != nil {
		m.t.Fatalf("the commands failed: %v", err)
	}
	for _, want := range says {
		if !strings.Contains(out, want) {
			m.t.Errorf("the output lacks %q", want)
		}
	}
	return out
}

// refused is try for commands that must fail, and say why.
func (m *machines) refused(script, says string) {
	m.t.Helper()
	if out, err := m.try(script); err == nil || !strings.Contains(out, says) {
		m.t.Errorf("%s: got %v, want a failure with %q:\n%s", script, err, says, out)
	}
}

// await repeats a command until it prints says.
func (m *machines) await(script, says string) {
	m.t.Helper()
	harness.Eventually(m.t, time.Minute, says, func() error {
		if out, err := m.try(script); err != nil || !strings.Contains(out, says) {
			return fmt.Errorf("%s: %v:\n%s", script, err, out)
		}
		return nil
	})
}
