package restoredrill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/child"
	"github.com/vtop-log/vtop/internal/base/freeport"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/wait"
)

// scratch is a cluster on loopback that only the drill can reach. It has no store of its own, so it only reads the one
// that it restores.
type scratch struct {
	dir      string
	keep     bool
	keys     *keys
	operator *tlsid.Identity
	admin    *adminapi.Client
	kill     context.CancelCauseFunc
	running  sync.WaitGroup
}

// ports are the flags of a node's addresses. The join list has those of peerPort.
var ports = []string{"--peer-addr", "--admin-addr", "--kafka-addr", "--gossip-addr"}

const peerPort, adminPort = 0, 1

// startScratch returns once all nodes are ready.
func startScratch(ctx context.Context, cfg Config) (_ *scratch, err error) {
	var reserved freeport.Ports
	defer reserved.Release() // the nodes listen by then, and never restart
	addresses, err := freeAddresses(&reserved, cfg.Nodes*len(ports))
	if err != nil {
		return nil, err
	}
	s := &scratch{keep: cfg.Keep}
	if s.dir, err = os.MkdirTemp(cfg.Dir, "vtop-drill-"); err != nil {
		return nil, fmt.Errorf("create the scratch directory: %w", err)
	}
	ctx, s.kill = context.WithCancelCause(ctx)
	if s.keys, err = newKeys(s.dir); err == nil {
		s.operator, err = s.keys.operator()
	}
	s.admin = adminapi.NewClient(addresses[adminPort], s.operator)
	var peers []string
	for own := range slices.Chunk(addresses, len(ports)) {
		peers = append(peers, own[peerPort])
	}
	for i := 0; i < cfg.Nodes && err == nil; i++ {
		err = s.startNode(ctx, cfg, "scratch"+strconv.Itoa(i+1), addresses[i*len(ports):], peers)
	}
	for i := 0; i < cfg.Nodes && err == nil; i++ {
		err = s.awaitReady(ctx, addresses[i*len(ports)+adminPort])
	}
	if err != nil {
		s.stop()
		return nil, fmt.Errorf("start the scratch cluster: %w", err)
	}
	return s, nil
}

func freeAddresses(reserved *freeport.Ports, count int) (addresses []string, _ error) {
	for range count {
		port, err := reserved.Reserve()
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, freeport.Addr(port))
	}
	return addresses, nil
}

// startNode starts a process that ends with ctx. If it ends earlier, it ends all others.
func (s *scratch) startNode(ctx context.Context, cfg Config, name string, addresses, peers []string) error {
	cmd := exec.CommandContext(ctx, cfg.Vtopd, "--node-id", name, "--data-dir", filepath.Join(s.dir, name),
		"--join", strings.Join(peers, ","), "--bootstrap-expect", strconv.Itoa(len(peers)), "--bootstrap-wait", "0s")
	for i, flag := range ports {
		cmd.Args = append(cmd.Args, flag, addresses[i])
	}
	if cfg.Credentials != "" {
		cmd.Args = append(cmd.Args, "--store-credentials", cfg.Credentials)
	}
	if cfg.Identity {
		cmd.Args = append(cmd.Args, "--store-identity")
	}
	if cfg.KeyFile != "" {
		cmd.Args = append(cmd.Args, "--backup-key-file", cfg.KeyFile)
	}
	// The variables of a real node must not reach it, least of all that node's store.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "VTOP_") })
	cmd.Env = append(cmd.Env, "VTOP_THROWAWAY=true") // an older vtopd would refuse the flag
	flags, gossipKey, err := s.keys.node(name)
	if err != nil {
		return err
	}
	cmd.Args, cmd.Env = append(cmd.Args, flags...), append(cmd.Env, gossipKey)
	log, err := os.Create(filepath.Join(s.dir, name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := child.Start(cmd); err != nil {
		return err
	}
	s.running.Go(func() {
		err := cmd.Wait()
		text, _ := os.ReadFile(log.Name()) // only for the message
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		s.kill(fmt.Errorf("%s has ended (%w): %s", cfg.Vtopd, err, lines[len(lines)-1]))
	})
	return nil
}

func (s *scratch) awaitReady(ctx context.Context, endpoint string) error {
	admin := adminapi.NewClient(endpoint, s.operator)
	defer admin.Close()
	for began := time.Now(); wait.Sleep(ctx, 50*time.Millisecond) == nil; {
		_, err := adminapi.GetRestore.Call(ctx, admin, adminapi.None{})
		if refusal, ok := errors.AsType[*adminapi.Error](err); ok && refusal.Code == adminapi.CodeNotFound {
			return errors.New("this vtopd cannot restore: use the same version as that of vtopctl")
		}
		if err == nil || time.Since(began) > patience {
			return err
		}
	}
	return context.Cause(ctx)
}

func (s *scratch) stop() {
	s.admin.Close()
	s.kill(nil)
	if s.running.Wait(); !s.keep {
		_ = os.RemoveAll(s.dir) // nothing else can be done about an error
	}
}

var errNoRoom = errors.New("too little disk space")

// checkRoom keeps the drill from filling a disk that others may need.
func checkRoom(dir string, bytes int64) error {
	available, _, err := vfs.OS().Free(dir)
	if err != nil {
		return err
	}
	if free := int64(available); bytes > free-free/5 {
		return fmt.Errorf("%w: the restore writes %s, and may use four fifths of the %s that are free in %s. Choose another "+
			"--dir, or only some topics with --topic", errNoRoom, size(bytes), size(free), filepath.Dir(dir))
	}
	return nil
}
