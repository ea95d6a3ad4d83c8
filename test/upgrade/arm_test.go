//go:build cluster

package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// A cluster moves to Arm under load, with its disks. While it has nodes of both architectures, each node is killed as
// the leader of a range, and the Raft leader is killed too. Then a disk moves back. All nodes must keep one state hash,
// the same bytes in their replicas, and every acknowledged record.
func TestArm_InAClusterWithAmd64(t *testing.T) {
	arm := emulatedArm(t)
	o := startRollout(t, "")
	n1, n2 := o.c.Nodes[0], o.c.Nodes[1]
	o.restart(n1, arm)
	o.restart(n2, arm) // from here on, every majority has an Arm node
	for _, n := range o.c.Nodes {
		o.c.LeadAt("orders", 0, n)
		o.crash(n)
	}
	o.crash(o.c.RaftLeader())
	o.restart(n1, "")
	o.verify()

	for _, codec := range []string{"gzip", "snappy", "lz4", "zstd"} { // their libraries have assembly code for each
		value := strings.Repeat(codec, 1000)
		if err := succeeds(n2.Ctl("topic", "produce", "t1/0", "-z", codec, "--value", value)); err != nil {
			t.Fatal(err)
		}
		ctl(t, n1, "topic consume t1/0 --last 1 -o raw", 0, value)
	}
}

// crash kills a node, and starts it again once the others take writes.
func (o *rollout) crash(n *harness.Node) {
	o.t.Helper()
	o.orders.WaitMore(100, patience)
	n.Kill()
	o.orders.WaitMore(300, patience)
	n.Start()
	n.WaitReady()
	o.c.WaitInSync("", patience)
	wantEqualStates(o.c)
}

// emulatedArm returns a directory whose vtopd and vtopctl run this tree's build for linux/arm64 under QEMU.
func emulatedArm(t *testing.T) string {
	if runtime.GOARCH != "amd64" {
		t.Skipf("this test needs an amd64 machine, not %s", runtime.GOARCH)
	}
	if _, err := exec.LookPath("qemu-aarch64"); err != nil {
		t.Fatalf("%v: run apt-get install qemu-user", err)
	}
	dir := t.TempDir()
	if err := external.Download("../..", "env", "CGO_ENABLED=0", "GOARCH=arm64", "go", "build", "-o", dir+"/arm64/",
		"./cmd/vtopd", "./cmd/vtopctl"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"vtopd", "vtopctl"} {
		script := fmt.Sprintf("#!/bin/sh\nexec qemu-aarch64 \"${0%%/*}/arm64/%s\" \"$@\"\n", name)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
