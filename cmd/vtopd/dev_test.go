package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Invalid arguments cause the exit code on which supervisors don't restart vtopd.
func TestCommands_WrongUsageIsFinal(t *testing.T) {
	three := t.TempDir()
	for _, n := range []string{"n1", "n2", "n3"} {
		if err := os.MkdirAll(filepath.Join(three, n, "store"), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ args, want string }{
		{"nonsense", "nonsense"},
		{"dev nonsense", "nonsense"},
		{"--nonsense", "--nonsense"},
		{"dev --nonsense", "--nonsense"},
		{"dev --nodes 0", "want 1 to 9"},
		{"dev --nodes 10", "want 1 to 9"},
		{"dev --nodes 1 --data-dir " + three, "--nodes 3"},
	} {
		cmd := rootCommand()
		cmd.SetArgs(strings.Fields(c.args))
		err := cmd.ExecuteContext(t.Context())
		if !errors.Is(err, errUsage) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("vtopd %s: %v, want a usage error that says %q", c.args, err, c.want)
		}
	}
}

// If a node's directory can't be created, vtopd dev reports that instead of retrying.
func TestDev_WhatCannotStartEnds(t *testing.T) {
	file := filepath.Join(t.TempDir(), "vtop-data")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	nodes, err := devNodes(file, 1, devPortBase)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := stopAtRestart{cancel: cancel}
	err = nodes[0].supervise(ctx, &out, "/nonexistent", nodes)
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
	nodes, err := devNodes(t.TempDir(), 3, 19092)
	if err != nil {
		t.Fatal(err)
	}
	if n := nodes[2]; n.kafka != 19292 || n.peer != 19840 || n.gossip != 19841 || n.admin != 19842 {
		t.Errorf("n3 is %+v", n)
	}
	var out strings.Builder
	if printDevTable(&out, nodes); !strings.Contains(out.String(), "vtopctl --endpoint 127.0.0.1:19642 lease list") {
		t.Errorf("the suggested commands don't reach the cluster:\n%s", &out)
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
