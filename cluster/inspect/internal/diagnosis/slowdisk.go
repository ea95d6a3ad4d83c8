package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// diskStalled reports whether a disk fails or hangs. One whose syncs are known to be long gets the two seconds after
// which its node stops leading.
func diskStalled(v adminapi.LocalVerdict) bool {
	return v.DiskFailing || v.DiskStalledMS > 2000 || v.DiskStalledMS > 1000 && !v.Disk.Long
}

const slowDiskHint = "check the disk, the limits of its volume, and what else uses it"

// slowDiskProblem describes a disk that is much slower than the others, and says who still waits for it.
func (d Diagnosis) slowDiskProblem(name vtop.NodeName, v adminapi.LocalVerdict) adminapi.Problem {
	disk := v.Disk
	p := adminapi.Problem{Kind: kind.SlowDisk, Subject: string(name), Node: string(name),
		Message: fmt.Sprintf("a sync takes %s, and %s on the other nodes", syncTime(disk.SyncUS), syncTime(disk.OthersUS)),
		Hint:    slowDiskHint}
	switch {
	case disk.Demoted:
		p.Message += ". Its leases and groups go to other nodes, and it keeps its replicas"
		p.Hint += ". The leases return once the disk has been normal for " + returnsIn(disk)
	case disk.FollowsLoad:
		p.Message += ". It keeps its leases, because moving them has only made the next node slow"
		p.Hint = "the load is too high for one disk: add nodes or faster disks, or set quotas"
	default:
		p.Message += ". It keeps its leases, because only one node at a time gives them up"
	}
	if n := d.rangesThatNeed(name); n > 0 {
		p.Message += fmt.Sprintf(". %s no majority without it, and still %s for this disk",
			phrase.Counted(n, "range")+phrase.Plural(n, " has", " have"), phrase.Plural(n, "waits", "wait"))
	}
	if !v.Alive {
		p.Message += ". The node counts as unfit: " + v.Reason
	}
	return p
}

// ownLongSync returns the sync time of a node that finds its own syncs long, below the feature level at which the nodes
// compare their disks. Otherwise it returns 0.
func (d Diagnosis) ownLongSync(name vtop.NodeName) time.Duration {
	if own := d.Locals[name]; own != nil && !feature.Enabled(feature.SlowDisks, d.State.Cluster().Level) {
		for _, v := range own.Verdicts {
			if v.Node == string(name) && v.Disk.Long && v.Disk.OthersUS == 0 {
				return syncTime(v.Disk.SyncUS)
			}
		}
	}
	return 0
}

// slowByItsOwnWord reports whether a node has an ownLongSync, and most others don't.
func (d Diagnosis) slowByItsOwnWord(name vtop.NodeName) bool {
	if d.ownLongSync(name) == 0 {
		return false
	}
	members := lookup.Members(d.State)
	half := len(members) / 2
	return len(slices.DeleteFunc(members, func(n vtop.NodeName) bool { return d.ownLongSync(n) == 0 })) <= half
}

// rangesThatNeed counts the ranges whose other voters are no majority of running nodes with quick disks.
func (d Diagnosis) rangesThatNeed(name vtop.NodeName) (count int) {
	quick := map[vtop.NodeName]bool{}
	for _, n := range lookup.Members(d.State) {
		v, _ := d.Verdict(n)
		quick[n] = v.Alive && !v.NoSpace && !v.Disk.Slow
	}
	for r := range d.State.RangesOf(name) {
		voters := r.Voters()
		half := len(voters) / 2
		helpers := slices.DeleteFunc(voters, func(v fsm.Replica) bool { return !v.CanVote() || !quick[v.Node] })
		if own, votes := r.VoterOn(name); votes && own.CanVote() && len(helpers) <= half {
			count++
		}
	}
	return count
}

// slowDiskNotes names a node whose disk has recovered, and the disks that are slow together.
func (d Diagnosis) slowDiskNotes() (out []string) {
	var long []string
	var longest int64
	for _, name := range lookup.Members(d.State) {
		v, _ := d.Verdict(name)
		switch own := d.ownLongSync(name); {
		case v.Disk.Slow || !v.Alive || d.slowByItsOwnWord(name):
		case v.Disk.Long || own > 0:
			long, longest = append(long, string(name)), max(longest, v.Disk.SyncUS, own.Microseconds())
		case v.Disk.Demoted:
			out = append(out, fmt.Sprintf("The disk of %s was slow. If it stays normal, its leases return in %s", name,
				returnsIn(v.Disk)))
		}
	}
	if len(long) > 0 {
		out = append(out, fmt.Sprintf("A sync takes up to %s on %s. The other disks are not much faster, so no leases "+
			"move: check the load and the disks", syncTime(longest), phrase.SomeOf(long)))
	}
	return out
}

func syncTime(micros int64) time.Duration {
	t := time.Duration(micros) * time.Microsecond
	if t < time.Millisecond {
		return t
	}
	return t.Round(time.Millisecond)
}

func returnsIn(disk adminapi.LocalDisk) string {
	return (time.Duration(disk.ReturnsMS) * time.Millisecond).Round(time.Second).String()
}
