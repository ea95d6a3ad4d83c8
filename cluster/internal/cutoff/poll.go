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
	answers := make([]bool, len(others))
	parallel.ForPeers(len(others), func(i int) {
		conn, err := j.cfg.Dialer.DialContext(ctx, "tcp", others[i].Addr)
		if err != nil {
			isSilent[i], answers[i] = meansSilence(err), isOwnLimit(err) // then nothing is known against the voter
			return
		}
		_ = conn.Close() // nothing was sent on it
		hasLeader[i], err = j.cfg.HasLeader(ctx, others[i])
		answers[i] = err == nil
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
	if len(others) > all/2 && !slices.Contains(answers, true) && j.cfg.SinceAck() < j.cfg.LeaseTime {
		return "no other Raft voter answers"
	}
	return ""
}

// meansSilence reports whether a dial has failed in a way that leaves open whether the voter is running.
func meansSilence(err error) bool {
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound { // as for a pod that is not running
		return false
	}
	return !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ECONNRESET) && !isOwnLimit(err)
}

// isOwnLimit reports whether a dial has failed because of a limit of this machine.
func isOwnLimit(err error) bool {
	return slices.ContainsFunc([]error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM},
		func(cause error) bool { return errors.Is(err, cause) })
}
