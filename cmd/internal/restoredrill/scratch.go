package restoredrill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// scratch is a cluster of one node.
type scratch struct {
	admin *adminapi.Client
	// life ends with the process, and its cause says why.
	life  context.Context
	end   context.CancelCauseFunc
	ended chan struct{}
	dir   string
}

// startScratch returns once the node is ready.
func startScratch(ctx context.Context, cfg Config) (*scratch, error) {
	dir, err := os.MkdirTemp(cfg.Dir, "vtop-drill-restore-")
	if err != nil {
		return nil, fmt.Errorf("--dir: %w", err)
	}
	s := &scratch{dir: dir, ended: make(chan struct{})}
	s.life, s.end = context.WithCancelCause(ctx)
	if err = s.launch(cfg); err != nil {
		close(s.ended)
	} else {
		err = s.awaitReady(cfg)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("can't start the scratch cluster: %w", err), s.remove())
	}
	return s, nil
}

func (s *scratch) launch(cfg Config) error {
	addrs, err := freeAddrs(4)
	if err != nil {
		return err
	}
	args := []string{"--node-id", "scratch", "--data-dir", filepath.Join(s.dir, "data"), "--admin-addr", addrs[0],
		"--kafka-addr", addrs[1], "--gossip-addr", addrs[2], "--peer-addr", addrs[3], "--join", addrs[3],
		"--bootstrap-expect", "1", "--bootstrap-wait", "0s"}
	if cfg.Credentials != "" {
		args = append(args, "--store-credentials", cfg.Credentials)
	}
	if cfg.KeyFile != "" {
		args = append(args, "--backup-key-file", cfg.KeyFile)
	}
	log, err := os.Create(filepath.Join(s.dir, "vtopd.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(s.life, cfg.Vtopd, args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, childAttributes()
	// The settings of a real node, above all its store, must not reach this one.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "VTOP") })
	if err := cmd.Start(); err != nil {
		return err
	}
	s.admin = adminapi.NewClient(addrs[0], nil)
	go func() {
		defer close(s.ended)
		_ = cmd.Wait() // ProcessState has the result
		text, _ := os.ReadFile(log.Name())
		last := strings.TrimSpace(string(text))
		s.end(fmt.Errorf("its vtopd ended (%s): %s", cmd.ProcessState, last[strings.LastIndexByte(last, '\n')+1:]))
	}()
	return nil
}

func (s *scratch) awaitReady(cfg Config) error {
	ctx, cancel := context.WithTimeoutCause(s.life, cfg.Patience,
		fmt.Errorf("it was not ready within --patience %s", cfg.Patience))
	defer cancel()
	for range wait.Ticks(ctx, pollEvery) {
		if status, err := call(ctx, s.admin, adminapi.GetStatus, adminapi.None{}); err == nil && status.Ready &&
			status.Counts.NodesAlive == 1 {
			return nil
		}
	}
	return context.Cause(ctx)
}

// remove kills the node, and deletes its directory.
func (s *scratch) remove() error {
	s.end(nil)
	<-s.ended
	return os.RemoveAll(s.dir)
}

// freeAddrs returns different loopback addresses that were free a moment ago.
func freeAddrs(count int) (addrs []string, _ error) {
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	return addrs, nil
}
