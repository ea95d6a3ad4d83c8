package cutoff

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/vtop-log/vtop/internal/base/parallel"
)

// poll returns the evidence that the cluster may be working without this node, or "".
func (j *judge) poll(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, j.late)
	defer cancel()
	others, all := j.cfg.Voters()
	isSilent, hasLeader := make([]bool, len(others)), make([]bool, len(others))
	parallel.ForPeers(len(others), func(i int) {
		conn, err := j.cfg.Dialer.DialContext(ctx, "tcp", others[i].Addr)
		if err != nil {
			isSilent[i] = meansSilence(err)
			return
		}
		_ = conn.Close() // nothing was sent on it
		hasLeader[i] = j.cfg.SinceRaft() >= j.late && j.cfg.HasLeader(ctx, others[i])
	})
	var silent []string
	for i, voter := range others {
		if isSilent[i] {
			silent = append(silent, string(voter.Name))
		}
	}
	if len(silent) > all/2 {
		slices.Sort(silent)
		return "it cannot connect to a majority of the Raft voters: " + strings.Join(silent, ", ")
	}
	if i := slices.Index(hasLeader, true); i >= 0 && j.cfg.SinceRaft() >= j.late {
		return fmt.Sprintf("it receives nothing from the Raft leader, but %s does", others[i].Name)
	}
	return ""
}

// meansSilence reports whether a dial has failed in a way that leaves open whether the voter is running.
func meansSilence(err error) bool {
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound { // as for a pod that is not running
		return false
	}
	// The first means that the process is gone. The others are limits of this machine.
	return !slices.ContainsFunc([]error{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EMFILE, syscall.ENFILE,
		syscall.ENOBUFS, syscall.ENOMEM}, func(cause error) bool { return errors.Is(err, cause) })
}
