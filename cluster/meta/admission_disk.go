package meta

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// A Raft server that lost an entry or a vote can elect a second leader, or a leader that lacks committed metadata
// (I10). Its own disk does not show that it was restored from a backup, set back to a snapshot, or copied from a
// node that is still running. But the other nodes have stored how far every Raft server has got (knownpeers.go). So a
// node asks them before its Raft server starts.

// askAboutDisk asks the other nodes until a majority of the voters has answered. If the disk is an old copy, it
// marks it. Waiting for a majority costs no availability, because no leader can be elected without one. If no leader
// answers, it waits up to RestoredWait longer for the remaining voters, which can delay an election.
func (ad *admission) askAboutDisk() error {
	disk := ad.db().Found
	ad.setStatus("asking the other Raft voters whether this node's disk is up to date")
	pause, log := wait.Backoff{Min: 50 * time.Millisecond, Max: 500 * time.Millisecond}, loglimit.NewRepeats(ad.log)
	var deadline time.Time // for the remaining voters; zero while there is no quorum
	for {
		asked := time.Now()
		answers := ad.addrs.identifyAll(ad.ctx, disk.Voters...)
		ad.compareLogs(answers)
		v := compareDisk(ad.cfg.Who.Self(), ad.cfg.Boot, disk, answers)
		switch {
		case ad.ctx.Err() != nil: // the answers are not complete
			return context.Cause(ad.ctx)
		case v.original != "":
			return ad.refuseCopy(v.original)
		case v.leaderForkAt > 0:
			return ad.leaveFork(v.leaderForkAt)
		case v.forgot != "":
			return ad.noteRestored(v.forgot)
		case len(v.forked) > 0 && !v.led && !v.agreed:
			deadline = time.Time{}
			ad.waitFor(log, "other nodes have another history than this one: waiting until a majority has the same one",
				"other_history", strings.Join(v.forked, ", "), "remedy", "start all nodes; if no majority agrees, "+
					"run 'vtopd recover' on the node whose history you want to keep")
		case v.majority && (v.led || len(v.silent) == 0):
			return nil
		case !v.quorum():
			deadline = time.Time{}
			ad.waitFor(log, "waiting for a majority of the Raft voters: start more of them", "no_answer_from",
				strings.Join(v.silent, ", "))
		case deadline.IsZero():
			deadline = time.Now().Add(ad.cfg.RestoredWait)
			ad.log.Info("waiting for the remaining Raft voters to confirm that this node's disk is up to date",
				"no_answer_from", strings.Join(v.silent, ", "), "limit", ad.cfg.RestoredWait)
		case asked.After(deadline): // so a voter that started just before the deadline has been asked
			return nil
		}
		if err := pause.Sleep(ad.ctx); err != nil {
			return err
		}
	}
}

// diskVerdict is the result of comparing this node's disk with the answers of other nodes.
type diskVerdict struct {
	// original is the peer address of the process that uses the original of this data directory; empty if none
	// was found.
	original string
	// forgot describes what is missing on the disk according to other nodes; empty if nothing is.
	forgot string
	// silent are the voters that did not answer.
	silent []string
	// majority: a majority of the voters has answered, including this node. led: the Raft leader has answered.
	majority, led bool
	// forked are the nodes whose Raft log has another history. If one of them is the Raft leader, leaderForkAt is the
	// first entry that differs. agreed: a majority of the voters has this node's history.
	forked       []string
	leaderForkAt uint64
	agreed       bool
}

// quorum reports whether enough nodes have answered for an election: a majority of the voters that this disk
// knows, or the leader, because the voters may have changed while the node was down.
func (v diskVerdict) quorum() bool { return v.majority || v.led }

// compareDisk compares the disk at this start of the node with the answers of the other nodes.
func compareDisk(self transport.Self, boot vtop.UUID, disk raftdb.Contents, answers []answer) diskVerdict {
	v := diskVerdict{original: originalOf(answers)}
	answered := map[string]bool{self.ServerID: true}
	same := map[string]bool{self.ServerID: true}
	for _, a := range answers {
		if a.resp == nil {
			continue
		}
		answered[a.resp.GetNode().GetServerId()] = true
		if a.resp.GetCaughtUp() && a.resp.GetLeader().GetName() == string(a.name()) {
			v.led, v.leaderForkAt = true, max(v.leaderForkAt, a.forkAt)
		}
		if a.forkAt > 0 {
			v.forked = append(v.forked, string(a.name()))
		} else if a.sameLog {
			same[a.resp.GetNode().GetServerId()] = true
		}
		for _, k := range a.resp.GetKnown() {
			if why := olderThan(disk, self, boot, k); why != "" {
				v.forgot = fmt.Sprintf("%s, according to node %q", why, a.name())
			}
		}
	}
	agree := 0
	for _, srv := range disk.Voters {
		if same[string(srv.ID)] {
			agree++
		}
		if !answered[string(srv.ID)] {
			v.silent = append(v.silent, string(raftdb.ServerName(srv.ID)))
		}
	}
	v.majority = len(disk.Voters)-len(v.silent) > len(disk.Voters)/2 || len(disk.Voters) == 0
	v.agreed = agree > len(disk.Voters)/2
	return v
}

// olderThan describes what is missing on the disk, if another node knows a later state of this data directory;
// otherwise it returns "".
func olderThan(d raftdb.Contents, self transport.Self, boot vtop.UUID, k *peerpb.KnownNode) string {
	// an unreadable id is zero, which matches no node
	storage, _ := transport.UUIDFrom("known.storage_id", k.GetStorageId())
	started := vtop.Incarnation(k.GetIncarnation())
	startedBy, _ := transport.UUIDFrom("known.boot_nonce", k.GetBootNonce())
	switch {
	case storage != self.Storage:
		return ""
	case started > self.Incarnation || started == self.Incarnation && !startedBy.IsZero() && startedBy != boot:
		return fmt.Sprintf("this is start %d of the data directory, but start %d has already been seen", self.Incarnation,
			started)
	case k.GetServerId() != self.ServerID:
		return ""
	case k.GetRaftIndex() > d.Index:
		return fmt.Sprintf("the Raft log ends at entry %d, but it had already stored entry %d", d.Index, k.GetRaftIndex())
	case k.GetRaftTerm() > d.Term:
		return fmt.Sprintf("the Raft term is %d, but it had already reached term %d", d.Term, k.GetRaftTerm())
	}
	return ""
}

// knownDisks returns what this node knows about the disks of the named nodes. Those nodes pass it to olderThan.
func (ad *admission) knownDisks(names []string) (out []*peerpb.KnownNode) {
	state := ad.machine.State()
	for _, name := range names {
		if node, ok := state.Node(vtop.NodeName(name)); ok {
			out = append(out, knownNode(node))
		}
		for _, p := range ad.addrs.known.named(vtop.NodeName(name)) {
			out = append(out, p.pb())
		}
	}
	return out
}

func knownNode(n *fsm.Node) *peerpb.KnownNode {
	return &peerpb.KnownNode{
		Name: string(n.Name), StorageId: transport.UUIDBytes(n.Storage), ServerId: n.RaftID,
		Incarnation: uint64(n.Incarnation), BootNonce: transport.UUIDBytes(n.BootNonce), State: n.State.String(),
		Addresses: addressesTo(n.Addresses),
	}
}

func (p peer) pb() *peerpb.KnownNode {
	storage, _ := vtop.ParseUUID(p.Storage) // an invalid id is returned as zero, which never matches
	boot, _ := vtop.ParseUUID(p.Boot)
	return &peerpb.KnownNode{
		Name: string(p.Name), StorageId: storage[:], ServerId: p.ServerID, Incarnation: uint64(p.Registered),
		Addresses: addressesTo(p.Addresses), RaftIndex: p.RaftIndex, RaftTerm: p.RaftTerm, BootNonce: boot[:],
	}
}
