package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/profiles"
)

// If a node's directory can't be created, vtopd dev reports that instead of retrying.
func TestDev_WhatCannotStartEnds(t *testing.T) {
	file := filepath.Join(t.TempDir(), "vtop-data")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := stopAtRestart{cancel: cancel}
	c := &cluster{Config: Config{Out: &out}, exe: "/nonexistent", dir: file, nodes: membersAt(DefaultPortBase, 1)}
	err := c.supervise(ctx, c.nodes[0])
	if out.Len() > 0 || err == nil || !strings.Contains(err.Error(), "n1 cannot be started") {
		t.Errorf("supervise ended with %v and said %q, want that n1 cannot be started", err, out.String())
	}
}

// stopAtRestart cancels the supervisor when it announces a restart, so that a failing test ends.
type stopAtRestart struct {
	bytes.Buffer
	cancel context.CancelFunc
}

func (s *stopAtRestart) Write(p []byte) (int, error) {
	s.cancel()
	return s.Buffer.Write(p)
}

func TestDev_PortBaseMovesAllPorts(t *testing.T) {
	nodes := membersAt(19092, 3)
	if n := nodes[2]; n.kafka != 19292 || n.peer != 19840 || n.gossip != 19841 || n.admin != 19842 {
		t.Errorf("n3 is %+v", n)
	}
	var out strings.Builder
	c := &cluster{Config: Config{PortBase: 19092, Out: &out, Client: new(Client)}, nodes: nodes}
	const want = "vtopctl --endpoint 127.0.0.1:19642,127.0.0.1:19742,127.0.0.1:19842 lease list"
	if c.printTable(); !strings.Contains(out.String(), want) {
		t.Errorf("the suggested commands don't reach the cluster:\n%s", &out)
	}
}

// The suggestions include a drill, which must not go to the cluster of a profile.
func TestDev_SuggestsItsEndpointsIfAProfileIsCurrent(t *testing.T) {
	dir := profiles.Dir(t.TempDir())
	t.Setenv(profiles.DirVariable, string(dir))
	c := &cluster{Config: Config{PortBase: DefaultPortBase}, nodes: membersAt(DefaultPortBase, 1)}
	if err := dir.Save(&profiles.Profile{Name: "p", Values: map[string]string{"endpoint": "p1"}}); err != nil {
		t.Fatal(err)
	}
	if err := dir.Use("p"); err != nil || !strings.HasSuffix(c.vtopctl(), " --endpoint 127.0.0.1:9642") {
		t.Errorf("got %q (%v), want the endpoint", c.vtopctl(), err)
	}
}

func TestDev_SuggestsAVtopctlThatExists(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "")
	if err := errors.Join(os.Mkdir("my vtop", 0o700), os.WriteFile("my vtop/vtopctl", nil, 0o700),
		os.WriteFile("vtopctl", nil, 0o700)); err != nil {
		t.Fatal(err)
	}
	for vtopd, want := range map[string]string{
		"./vtopd": "./vtopctl", "my vtop/vtopd": "'my vtop/vtopctl'", "go-build/exe/vtopd": "go run ./cmd/vtopctl",
	} {
		if got := vtopctlCommand(vtopd); got != want {
			t.Errorf("%s dev suggests %s, want %s", vtopd, got, want)
		}
	}
}

func TestDev_PortInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	err = (&cluster{nodes: []*member{{name: "n1", kafka: port}}}).checkPorts()
	want := fmt.Sprintf("node n1 can't use port %[1]d: listen tcp 127.0.0.1:%[1]d: bind: address already in use; stop "+
		"the program that uses it (Kafka, or another vtopd dev), or choose other ports: vtopd dev --port-base 19092", port)
	if err == nil || err.Error() != want {
		t.Errorf("\n got %v\nwant %s", err, want)
	}
}

// The log of an ephemeral node is deleted, so the error must have the reason.
func TestLastWords(t *testing.T) {
	for log, want := range map[string]string{
		"2027 [INFO] starting\nvtopd: usage: first\nsecond\n":       "usage: first\nsecond",
		"vtopd: of an earlier run\n2027 [WARN] no Raft leader\n":    "2027 [WARN] no Raft leader",
		strings.Repeat("2027 [INFO] long\n", 5000) + "vtopd: end\n": "end",
		"": "",
	} {
		path := filepath.Join(t.TempDir(), "log")
		if err := os.WriteFile(path, []byte(log), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := lastWords(path); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
