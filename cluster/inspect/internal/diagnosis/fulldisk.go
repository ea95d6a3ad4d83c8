package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	fullDiskHint = "delete topics (vtopctl topic delete) or other files, or add space or nodes; writes then resume " +
		"without a restart. A lower retention.bytes frees only entire segments, and can delete all records of a topic: " +
		"'vtopctl topic alter TOPIC --config retention.bytes=SIZE --dry-run' names a limit that helps"
	StartHint = "enlarge that file system, or delete other files from it, but none in the data directory. The node " +
		"then starts by itself. Topics can be deleted once a majority of the nodes has started"
)

// FullDiskProblem describes a response that has a FullDisk.
func FullDiskProblem(node string, l *adminapi.Local) adminapi.Problem {
	out, d := adminapi.Problem{Kind: kind.FullDisk, Subject: node, Node: node, Hint: fullDiskHint}, l.FullDisk
	if l.Node == "" {
		out.Message, out.Hint = l.Reason, StartHint
		return out
	}
	if bytes := prunable(l); bytes > 0 {
		out.Hint = fmt.Sprintf("run 'vtopctl aside prune --node %s', which deletes %s of old replicas and loses no "+
			"records. If that is too little, %s", node, humanize.IBytes(uint64(bytes)), fullDiskHint)
	}
	missing := "more space" // the reserve is free, but buffered records or the Raft log do not fit
	if d.FreeBytes < d.NeededBytes {
		missing = humanize.IBytes(d.NeededBytes-d.FreeBytes) + " more"
	}
	out.Message = fmt.Sprintf("%s needs %s (%s free, %s reserve). Until then the node accepts no records; reads continue",
		d.Path, missing, humanize.IBytes(d.FreeBytes), humanize.IBytes(d.NeededBytes))
	if d.RaftBytes > 0 {
		out.Message += fmt.Sprintf(", and %s are set aside for deleting topics and moving leases",
			humanize.IBytes(uint64(d.RaftBytes)))
	}
	if len(l.LargestTopics) > 0 {
		out.Message += ". Largest topics there: " + strings.Join(lookup.Convert(l.LargestTopics,
			func(t adminapi.LocalTopicSize) string {
				return fmt.Sprintf("%s (%s)", t.Topic, humanize.IBytes(uint64(t.Bytes)))
			}), ", ")
	}
	return out
}

// prunable returns the bytes that vtopctl aside prune deletes on a node. l may be nil.
func prunable(l *adminapi.Local) int64 {
	if l == nil || l.SetAside == nil {
		return 0
	}
	return l.SetAside.DeletableBytes
}

// pruneFirst begins an action for full disks with the command that loses no records, if that frees space there.
func (d Diagnosis) pruneFirst(action string, full ...vtop.NodeName) string {
	if slices.ContainsFunc(full, func(name vtop.NodeName) bool { return prunable(d.Locals[name]) > 0 }) {
		return "run vtopctl aside prune, " + action
	}
	return action
}

// fullAmong narrows a shortfall to the nodes that have no space.
func (d Diagnosis) fullAmong(s shortfall) shortfall {
	full := slices.DeleteFunc(slices.Clone(s.from), func(name vtop.NodeName) bool { return !d.NoSpace(name) })
	return shortfall{min(s.count, len(full)), full}
}

// exceptFull completes a sentence about the nodes that may receive replicas. It is empty if no disk is full.
func (d Diagnosis) exceptFull() string {
	full := slices.DeleteFunc(lookup.Members(d.State), func(name vtop.NodeName) bool { return !d.Full(name) })
	if len(full) == 0 {
		return ""
	}
	return ", except those with a full disk: " + strings.Join(lookup.NodeNames(full), ", ")
}

// freeSpace returns the action for a shortfall of full nodes. A deleted topic frees nothing on a node that cannot
// start.
func (d Diagnosis) freeSpace(s shortfall) string {
	started := slices.DeleteFunc(slices.Clone(s.from), func(name vtop.NodeName) bool { return d.Unstarted[name] != nil })
	if len(started) < s.count {
		return "free disk space on " + s.String()
	}
	return d.pruneFirst("delete topics, or add space on "+s.String(), s.from...)
}
