package meta

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

// claimAway is how long a claimant of a node name may be silent before its claim is dropped. It is longer than a
// restart takes.
const claimAway = 10 * time.Second

// decideClaims decides about data directories that want to take over the name of another one. Only the Raft leader
// does this. A claimant that does not answer loses its claim after claimAway. A claimant that answers gets the
// name when the owner has been away for HealAfter, by this leader's clock, unless the owner may have records that no
// running node has.
func (ad *admission) decideClaims(w *leaderChecks) {
	silent := map[vtop.StorageID]time.Time{}
	for n := range ad.machine.State().Nodes() {
		claim := n.Pending
		if claim == nil {
			continue
		}
		if !ad.answersAs(ad.ctx, n.Name, claim.Addresses.Peer, claim.Storage, vtop.UUID{}) {
			since, known := w.claims[claim.Storage]
			if !known {
				since = time.Now()
			}
			silent[claim.Storage] = since
			if time.Since(since) >= claimAway {
				ad.endClaim(n, "the claimant does not answer", &fsm.DropClaim{Name: n.Name, Storage: claim.Storage})
			}
			continue
		}
		owner := w.since[n.Name].at
		if owner.IsZero() || time.Since(owner) < ad.cfg.HealAfter {
			continue
		}
		offline := slices.Collect(maps.Keys(w.since))
		if copies := ad.machine.State().LastCopies(n.Name, offline...); len(copies) > 0 {
			w.lastCopies.Warn("not replacing the owner of a node name: its disk may have the last copy of some records", "node",
				string(n.Name),
				"range", ad.machine.State().RangeName(copies[0].Range), "ranges", len(copies), "next_step",
				fmt.Sprintf("vtopctl node replace %s %s --dry-run", n.Name, n.Name))
			continue
		}
		reason := fmt.Sprintf("the owner has not answered for %s", time.Since(owner).Round(time.Second))
		if ad.endClaim(n, reason, &fsm.AdmitPending{Name: n.Name, Storage: claim.Storage, At: time.Now().UnixMilli(),
			Reason: reason}) {
			delete(w.since, n.Name)
		}
	}
	w.claims = silent
}

// endClaim proposes to accept or drop a claim to a node name, and reports whether that was applied.
func (ad *admission) endClaim(n *fsm.Node, reason string, cmd fsm.Command) bool {
	ctx, cancel := context.WithTimeout(ad.ctx, changeTimeout)
	defer cancel()
	log := ad.log.With("node", n.Name, "storage", n.Pending.Storage.String(), "command", fsm.OpOf(cmd).String(), "reason",
		reason)
	out, err := ad.leader.Propose(ctx, cmd)
	if err == nil {
		err = out.Err()
	}
	if err != nil {
		log.Warn("failed to accept or drop the claim to a node name", "error", err)
		return false
	}
	log.Info("accepted or dropped the claim to a node name")
	return true
}

// Marks are small files in the state directory. With them a node remembers over restarts what it found out about
// its disk.
const (
	// copiedFile: this data directory is a copy. The text is the address of the original, which was in use.
	// Without the mark, the copy would take over when the original restarts.
	copiedFile = "disk-copied"
	// restoredFile: this disk is an old copy. The text is the reason. The mark is removed after the cluster has
	// registered that the replicas are lost.
	restoredFile = "disk-restored"

	maxMark = 4096
)

func (ad *admission) markPath(name string) string { return filepath.Join(ad.cfg.StateDir, name) }

func (ad *admission) readMark(name string) (text string, exists bool, err error) {
	raw, err := vfs.ReadFile(ad.cfg.FS, ad.markPath(name), maxMark)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return strings.TrimSpace(string(raw)), true, err
}

func writeMark(fsys vfs.FS, stateDir, name, text string) error {
	if err := vfs.MkdirAllSync(fsys, stateDir); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, filepath.Join(stateDir, name), []byte(text+"\n"))
}

// MarkRestored makes the next start of the node treat its disk as an old copy.
func MarkRestored(fsys vfs.FS, stateDir, reason string) error {
	return writeMark(fsys, stateDir, restoredFile, reason)
}

// noteRestored marks the disk as an old copy.
func (ad *admission) noteRestored(reason string) error {
	if ad.isRestored() {
		return nil
	}
	ad.log.Error("this disk is an old copy: the node will join as a new Raft server, and its replicas will be rebuilt",
		"reason", reason)
	ad.restored.Store(&reason)
	return MarkRestored(ad.cfg.FS, ad.cfg.StateDir, reason)
}

// readRestored checks whether an earlier start or an operator has marked the disk as an old copy.
func (ad *admission) readRestored() error {
	reason, marked, err := ad.readMark(restoredFile)
	if marked {
		ad.restored.Store(&reason)
	}
	return err
}

func (ad *admission) isRestored() bool { return ad.restored.Load() != nil }

// replicasLost returns why this node's replicas may have lost records, or "".
func (ad *admission) replicasLost() string {
	if reason := ad.restored.Load(); reason != nil {
		return "the disk is an old copy: " + *reason
	}
	return ""
}

// clearRestored removes the mark, because the cluster now knows that the replicas are lost.
func (ad *admission) clearRestored() {
	if !ad.isRestored() {
		return
	}
	path := ad.markPath(restoredFile)
	if err := errors.Join(ad.cfg.FS.Remove(path), ad.cfg.FS.SyncDir(ad.cfg.StateDir)); err != nil {
		ad.log.Warn("failed to remove a mark: the next start will rebuild all replicas again", "file", path, "error", err)
	}
}
