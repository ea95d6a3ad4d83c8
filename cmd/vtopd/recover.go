package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// listedRanges limits the ranges that a plan lists. The counts above the list include all ranges.
const listedRanges = 100

// recoverOptions are the flags that vtopd recover has in addition to the node's settings.
type recoverOptions struct {
	node           config
	acceptDataLoss bool
	survivors      []string
	joinGeneration string
}

func recoverCommand() *cobra.Command {
	o := recoverOptions{node: defaults()}
	cmd := &cobra.Command{
		Use:   "recover [DATA-DIR...]",
		Short: "Rebuild the cluster's metadata from this node's disk after losing most Raft voters",
		Long: `Without a majority of its Raft voters, a cluster grants no leases and accepts no writes. If you can restart the missing
voters, do that instead: it loses nothing. If their disks are permanently lost, this command makes this node the only
voter, with the data on its disk. Stop the node first, and pass the settings that it normally starts with.

  vtopd recover --data-dir /var/lib/vtop                       show what may be lost; changes nothing
  vtopd recover --data-dir /var/lib/vtop --accept-data-loss    recover
  vtopd recover /mnt/n2 /mnt/n3                                find the best data directory to recover from

Then start this node as usual. Nodes with empty data directories can join, under old or new names, and receive replicas.
A lost node that returns with its old data is refused. docs/troubleshooting.md lists the steps.

Exit codes: 0 recovered, plan shown or nothing to recover, 1 failed and nothing was changed, 2 usage error.`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, dirs []string) error {
			if err := load(cmd.Flags(), &o.node, os.LookupEnv); err != nil {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			log := hclog.New(&hclog.LoggerOptions{Name: "vtopd", Level: hclog.Error, Output: cmd.ErrOrStderr()})
			if len(dirs) > 0 {
				return compareMetadata(cmd.OutOrStdout(), dirs, log)
			}
			warnOfOtherOwner(cmd.ErrOrStderr(), o.node.DataDir, os.Geteuid())
			if o.joinGeneration != "" {
				return o.follow(cmd.OutOrStdout(), log)
			}
			return o.run(cmd.Context(), cmd.OutOrStdout(), log)
		},
	}
	f := cmd.Flags()
	bindFlags(f, &o.node)
	f.BoolVar(&o.acceptDataLoss, "accept-data-loss", false,
		"perform the recovery; records that only the lost nodes had are lost permanently")
	f.Var(input.WordsFlag(&o.survivors), "survivor",
		"names of other nodes whose disks survive: their replicas keep their votes")
	f.Var(input.TextFlag(&o.joinGeneration), "join-generation",
		"on a node that was named with --survivor: join this generation, which the recovery printed")
	return cmd
}

func (o *recoverOptions) run(ctx context.Context, out io.Writer, log hclog.Logger) (err error) {
	r, err := cluster.PlanRecovery(o.node.DataDir, node.Names(o.survivors), log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	m := r.Metadata
	if m.Alone() {
		fmt.Fprintf(out, "Nothing to recover: %s is the only Raft voter of cluster %s, generation %s. Start vtopd.\n", m.Node,
			m.Cluster, m.Generation)
		return nil
	}
	drawFound(out, o.node.DataDir, r)
	if ids, _ := m.State.TransactionCount(); ids > 0 {
		drawTransactions(out, r, m.LastIndex)
	}
	o.node.drawBackups(ctx, out, m.State)
	var id *tlsid.Identity
	if o.node.TLSFiles.Cert != "" {
		if id, err = tlsid.Load(o.node.TLSFiles); err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
	}
	running, err := r.Running(ctx, id, log)
	if err != nil {
		return err
	}
	for _, why := range running {
		fmt.Fprintf(out, "\nWARNING: %s\n", why)
	}
	if !o.acceptDataLoss {
		fmt.Fprintf(out, "\nNothing was changed. To recover from this disk, add --accept-data-loss.\n")
		return nil
	}
	if len(running) > 0 {
		return fmt.Errorf("not recovered, nothing was changed: %s; start vtopd here instead, or stop that node and "+
			"compare its data directory first", strings.Join(running, "; "))
	}
	if err := r.Apply(); err != nil {
		return fmt.Errorf("%w; run the same command again", err)
	}
	drawNext(out, r, o.survivors)
	return nil
}

// follow prepares a surviving node to join the generation that was recovered from another node's disk.
func (o *recoverOptions) follow(out io.Writer, log hclog.Logger) error {
	generation, err := vtop.ParseGeneration(o.joinGeneration)
	if err != nil {
		return fmt.Errorf("%w: --join-generation: %w", errUsage, err)
	}
	done, err := cluster.JoinGeneration(o.node.DataDir, generation, log)
	switch {
	case err != nil:
		return fmt.Errorf("join generation %s: %w", generation, err)
	case !done:
		fmt.Fprintf(out, "Nothing to do: this node has generation %s already. Start vtopd.\n", generation)
	default:
		fmt.Fprintf(out, "This node will join generation %s as a new Raft server, with its records. Start vtopd.\n",
			generation)
	}
	return nil
}

// drawFound prints the metadata on disk, and the effect of a recovery on each range.
func drawFound(out io.Writer, dir string, r *cluster.Recovery) {
	m := r.Metadata
	var voters []string
	for _, v := range m.Voters {
		voters = append(voters, string(v.Name))
	}
	fmt.Fprintf(out, "cluster   %s, generation %s\n", m.Cluster, m.Generation)
	fmt.Fprintf(out, "node      %s, data in %s\n", m.Node, dir)
	fmt.Fprintf(out, "metadata  ends with entry %d of term %d%s\n", m.LastIndex, m.LastTerm, written(m))
	if m.Damage != nil {
		fmt.Fprintf(out, "          DAMAGED after that entry; later entries can't be read: %v\n", m.Damage)
	}
	fmt.Fprintf(out, "voters    %s: %d of them must run for the cluster to work\n", strings.Join(voters, ", "),
		len(voters)/2+1)
	fmt.Fprintf(out, "given up  %s\n\n", nameList(r.Lost))
	fmt.Fprintf(out, "If the disk of another voter survives, run this command there, too. Recover from the disk with "+
		"the highest term and, among those, the\n")
	fmt.Fprintf(out,
		"highest entry. It has all metadata that the others have. Name the other survivors with --survivor.\n\n")
	fmt.Fprintf(out, "WARNING: changes of users and ACLs after entry %d are lost. Deleted users, old passwords and "+
		"removed ACLs may\ncome back, and the ACLs may no longer be enforced. Afterwards, check vtopctl acl status, "+
		"acl list and user list.\n\n", m.LastIndex)

	counts := map[fsm.RangeFate]int{}
	var rows [][]string
	for _, f := range r.Ranges {
		counts[f.Fate]++
		if loss := lossOf(f); loss != "" {
			rows = append(rows, []string{f.Name, offsets(f.Start, f.End), loss})
		}
	}
	fmt.Fprintf(out, "ranges    %d: %d %s voters, %d %s from this disk alone, %d %s for a choice, %d %s no usable "+
		"replica\n", len(r.Ranges), counts[fsm.FateComplete],
		phrase.Plural(counts[fsm.FateComplete], "keeps a majority of its", "keep a majority of their"),
		counts[fsm.FateTruncated], phrase.Plural(counts[fsm.FateTruncated], "continues", "continue"),
		counts[fsm.FateUndecided], phrase.Plural(counts[fsm.FateUndecided], "waits", "wait"), counts[fsm.FateLost],
		phrase.Plural(counts[fsm.FateLost], "has", "have"))
	if len(rows) == 0 {
		fmt.Fprintf(out, "          According to this disk, no acknowledged record is lost. Records written after its "+
			"last entry may be lost.\n")
		return
	}
	w := tabwriter.NewWriter(out, 0, 4, 3, ' ', 0)
	fmt.Fprintln(w, "\nRANGE\tOFFSETS HERE\tLOSS")
	for _, row := range rows[:min(len(rows), listedRanges)] {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush()
	if more := len(rows) - listedRanges; more > 0 {
		fmt.Fprintf(out, "and %d more\n", more)
	}
}

// drawTransactions prints the effect of a recovery on transactions.
func drawTransactions(out io.Writer, r *cluster.Recovery, lastEntry uint64) {
	fmt.Fprintf(out, "\ntransactions  %d open: %d commit, because this disk has a commit marker, and %d abort\n",
		len(r.Committed)+len(r.Aborted), len(r.Committed), len(r.Aborted))
	list := func(outcome string, ids []string) {
		for _, id := range ids[:min(len(ids), listedRanges)] {
			fmt.Fprintf(out, "  %-6s  %s\n", outcome, plain.Text(id))
		}
		if more := len(ids) - listedRanges; more > 0 {
			fmt.Fprintf(out, "  %-6s  %d more\n", outcome, more)
		}
	}
	list("commit", r.Committed)
	list("abort", r.Aborted)
	fmt.Fprintf(out, "WARNING: a transaction that was committed after entry %d can be visible in some ranges and aborted "+
		"in others,\nand its offsets can be lost. All transactional producers are fenced: restart them.\n", lastEntry)
}

func written(m *meta.Remains) string {
	if m.LastAt.IsZero() {
		return ""
	}
	return fmt.Sprintf(", written %s (%s ago)", m.LastAt.UTC().Format(time.RFC3339), time.Since(m.LastAt).
		Round(time.Second))
}

// lossOf says what a range loses; empty if nothing is known to be lost.
func lossOf(f fsm.RangeRecovery) string {
	switch {
	case f.Fate == fsm.FateLost && f.Reason != "":
		return fmt.Sprintf("no usable replica: %s; to keep its intact records once this node runs: vtopctl range recover "+
			"%s --dry-run", f.Reason, f.Name)
	case f.Fate == fsm.FateLost:
		return fmt.Sprintf("everything, no replica is left; to start again: vtopctl range recover %s --from NODE --empty "+
			"--dry-run", f.Name)
	case f.Fate == fsm.FateUndecided:
		return fmt.Sprintf("none yet: choose a replica once the survivors run: vtopctl range recover %s --from NODE "+
			"--dry-run", f.Name)
	case f.Fate == fsm.FateTruncated && f.End < f.Floor:
		return fmt.Sprintf("%s were acknowledged; later ones may have been", offsets(f.End, f.Floor))
	case f.Fate == fsm.FateTruncated && f.End < f.LogEnd:
		return fmt.Sprintf("%s may have been acknowledged", offsets(f.End, f.LogEnd))
	}
	return ""
}

// offsets formats the offsets from start (inclusive) to end (exclusive).
func offsets(start, end vtop.Offset) string {
	switch {
	case end == fsm.NoOffset:
		return "-"
	case start == end:
		return fmt.Sprintf("none (ends at %d)", end)
	}
	return fmt.Sprintf("%d to %d", start, end-1)
}

func nameList(names []vtop.NodeName) string {
	if len(names) == 0 {
		return "none"
	}
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = string(n)
	}
	return strings.Join(out, ", ")
}

// drawNext says what to do after a recovery.
func drawNext(out io.Writer, r *cluster.Recovery, survivors []string) {
	fmt.Fprintf(out, "\nRecovered: %s is the only Raft voter of generation %s. The old metadata is kept in "+
		"raft/before-generation-%s.\n\n", r.Metadata.Node, r.Generation, r.Generation)
	fmt.Fprintf(out, "1. Start vtopd on %s as usual. 'vtopctl status' shows the cluster and what was lost.\n",
		r.Metadata.Node)
	next := 2
	if len(survivors) > 0 {
		fmt.Fprintf(out, "2. On %s: vtopd recover --join-generation %s   (and the flags of that node); then start it.\n",
			strings.Join(survivors, ", "), r.Generation)
		next++
	}
	fmt.Fprintf(out, "%d. Start the replacements of the lost nodes with empty data directories. They may have the old "+
		"names.\n", next)
}

// compareMetadata lists data directories, the best one to recover from first.
func compareMetadata(out io.Writer, dirs []string, log hclog.Logger) error {
	found := make([]*meta.Remains, len(dirs))
	for i, dir := range dirs {
		var err error
		if found[i], err = cluster.ReadMetadata(dir, log); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		if found[i].Cluster != found[0].Cluster {
			return fmt.Errorf("%s belongs to cluster %s, %s to cluster %s", dirs[0], found[0].Cluster, dir, found[i].Cluster)
		}
	}
	order := meta.FurthestFirst(found)
	w := tabwriter.NewWriter(out, 0, 4, 3, ' ', 0)
	fmt.Fprintln(w, "DATA DIRECTORY\tNODE\tGENERATION\tTERM\tENTRY\tWRITTEN")
	for _, i := range order {
		m, at := found[i], "-"
		if !m.LastAt.IsZero() {
			at = m.LastAt.UTC().Format(time.RFC3339)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\n", dirs[i], m.Node, m.Generation, m.LastTerm, m.LastIndex, at)
	}
	_ = w.Flush()
	fmt.Fprintf(out, "\nRecover from %s.\n", dirs[order[0]])
	return nil
}
