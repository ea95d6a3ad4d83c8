package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const moveExitCodes = `

Exit codes: 0 done, 1 unknown import, 2 usage error or no response, 3 refused, 130 interrupted. It is safe to run the
command again.`

const moveGroupHelp = `Lets groups continue in this cluster exactly where they have stopped at the source, while the producers still write
there. Until then, their consumers wait if they come here. It watches the source for five seconds, and refuses if a
group has members or new commits, or is ahead of the copy. Either all groups move, or none.

Later commits don't flow back to the source. To go back, copy the offsets there with kafka-consumer-groups, and add
--back.` + moveExitCodes

const finishHelp = `The cut-over: opens the copies to producers, and moves all their groups, in one step. It cannot be undone.

Stop the producers and consumers at the source first. The command watches the source for five seconds, and refuses if
it gets records or commits, if a group has members, or if anything is not copied. For seven days afterwards, vtopctl
status reports clients that have stayed behind.

--force is for a source that is lost. It accepts all obstacles, takes the offsets that were last read, and says what may
be missing. New records begin about a billion offsets later, so that no consumer skips them. Without IMPORT, it opens
copies that no import continues.` + moveExitCodes

// moveTime is longer than a node works on a call.
const moveTime = 65 * time.Second

// mover has what move-group and finish share.
type mover struct {
	*options
	retryFor time.Duration
}

func (m *mover) addFlags(cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().DurationVar(&m.retryFor, "retry-for", 0, "keep trying for so long while there are obstacles, such as 2m")
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "make all checks, and change nothing")
}

func importMoveGroupCommand(o *options) *cobra.Command {
	m, req := &mover{options: o}, adminapi.MoveGroupsRequest{}
	cmd := &cobra.Command{
		Use: "move-group IMPORT GROUP...", Short: "Move stopped consumer groups from the source, with their offsets",
		Long: moveGroupHelp, Args: cobra.MinimumNArgs(2), Example: "  vtopctl import move-group old billing --retry-for 2m",
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name, req.Groups = args[0], args[1:]
			draw := drawMovedGroups
			if req.Back {
				draw = drawMovedBack
			}
			return m.run(cmd, moveCall(o, adminapi.MoveGroups, req), draw)
		},
	}
	m.addFlags(cmd, &req.DryRun)
	cmd.Flags().BoolVar(&req.New, "new", false, "accept groups that the source does not have")
	cmd.Flags().BoolVar(&req.Back, "back", false, "undo the move, and delete the groups' offsets for the copies")
	cmd.Flags().Var(input.TextFlag(&req.Keep), "keep", "offsets of a group that has run in both clusters: here or source")
	completeWords(cmd, "keep", adminapi.KeepHere, adminapi.KeepSource)
	return cmd
}

func importFinishCommand(o *options) *cobra.Command {
	m, req := &mover{options: o}, adminapi.FinishRequest{}
	var topics []string
	var yes bool
	cmd := &cobra.Command{
		Use: "finish [IMPORT]", Short: "Open the copies to producers, and move their groups", Long: finishHelp,
		Args: cobra.MaximumNArgs(1), Example: `  vtopctl import finish old --dry-run
  vtopctl import finish old --topics 'billing-.*' --retry-for 2m
  vtopctl import finish primary --force`,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Import, req.Topics = strings.Join(args, ""), strings.Join(topics, ",")
			if cmd.Flags().Changed("topics") && req.Topics == "" {
				return usagef("--topics is empty: name some, or leave the flag out to open all")
			}
			if req.Force && !req.DryRun && !yes {
				if err := m.confirmForce(cmd, req); err != nil {
					return err
				}
			}
			return m.run(cmd, moveCall(o, adminapi.FinishImport, req), drawCutOver)
		},
	}
	m.addFlags(cmd, &req.DryRun)
	f := cmd.Flags()
	f.StringArrayVar(&topics, "topics", nil, "open only these: names or regular expressions, separated by commas")
	f.StringArrayVar(&req.IgnoreGroups, "ignore-group", nil, "a group that may stay at the source; may be repeated")
	f.BoolVar(&req.Force, "force", false, "open the copies although records and commits may be missing")
	f.BoolVar(&yes, "yes", false, "don't ask before --force")
	return cmd
}

type moveAttempt func(context.Context) (*adminapi.ImportMove, error)

func moveCall[Req adminapi.MoveGroupsRequest | adminapi.FinishRequest](o *options,
	route adminapi.Route[Req, *adminapi.ImportMove], req Req) moveAttempt {
	return func(ctx context.Context) (*adminapi.ImportMove, error) { return ask(ctx, o, moveTime, route, req) }
}

func (m *mover) confirmForce(cmd *cobra.Command, req adminapi.FinishRequest) error {
	req.DryRun = true
	out, err := m.repeat(cmd, moveCall(m.options, adminapi.FinishImport, req))
	if err != nil || out.Repeated {
		return err
	}
	drawCutOver(plain.Writer{Out: cmd.ErrOrStderr()}, out)
	return confirmByName(cmd, cmp.Or(req.Import, req.Topics))
}

func isRefused(m *adminapi.ImportMove) bool { return len(m.Obstacles) > 0 && !m.Forced }

func (m *mover) run(cmd *cobra.Command, try moveAttempt, draw func(io.Writer, *adminapi.ImportMove)) error {
	out, err := m.repeat(cmd, try)
	if err != nil {
		return err
	}
	if isRefused(out) {
		return cmp.Or(m.print(cmd, out, func(w io.Writer) { drawReasons(w, "obstacles:", out.Obstacles) }),
			exitf(exitRefused, "nothing was changed, because of %s", phrase.Counted(len(out.Obstacles), "obstacle")))
	}
	return m.print(cmd, out, func(w io.Writer) {
		if draw(w, out); out.DryRun {
			fmt.Fprintln(w, "dry run: nothing was changed")
		}
	})
}

// repeat also outlasts an election in this cluster.
func (m *mover) repeat(cmd *cobra.Command, try moveAttempt) (*adminapi.ImportMove, error) {
	if _, err := listImports(m.options, cmd); err != nil {
		return nil, err
	}
	const unknown = "run the command again, or see vtopctl import status for the outcome"
	ctx, began := cmd.Context(), time.Now()
	m.learn(ctx)
	progress, _ := m.progressOut(cmd)
	fmt.Fprintln(progress, "checking the source")
	for {
		out, err := try(ctx)
		switch {
		case err == nil && (!isRefused(out) || time.Since(began) >= m.retryFor):
			return out, nil
		case err == nil:
			first := out.Obstacles[0]
			fmt.Fprintf(progress, "waiting for %s; %s\n", phrase.Counted(len(out.Obstacles), "obstacle"),
				plain.Line(first.Subject+": "+first.Message))
		case ctx.Err() == nil && !fleet.RetryElsewhere(err):
			return nil, err
		case time.Since(began) > max(m.retryFor, 2*lateNode):
			return nil, usagef("%w; %s", err, unknown)
		}
		if wait.Sleep(ctx, time.Second) != nil {
			return nil, exitf(exitInterrupted, "interrupted: %s", unknown)
		}
	}
}

func drawGroupsOfMove(w io.Writer, m *adminapi.ImportMove) {
	if len(m.Groups) > 0 {
		table(w, "GROUP OFFSETS-MOVED OFFSETS-KEPT LAG", m.Groups, func(g adminapi.MovedGroup) row {
			return row{g.Group, g.Offsets, g.Kept, g.Lag}
		})
	}
	drawReasons(w, "notes:", m.Notes)
}

func drawMovedGroups(w io.Writer, m *adminapi.ImportMove) {
	if drawGroupsOfMove(w, m); m.Done {
		fmt.Fprintf(w, "moved %s: start the consumers with this cluster's address\n", phrase.Counted(len(m.Groups), "group"))
	}
}

func drawMovedBack(w io.Writer, m *adminapi.ImportMove) {
	if m.Done {
		fmt.Fprintln(w, "moved back: start the consumers with the source's address")
	}
}

func drawCutOver(w io.Writer, m *adminapi.ImportMove) {
	if drawGroupsOfMove(w, m); m.Forced {
		drawReasons(w, "obstacles that --force accepts:", m.Obstacles)
		drawMissing(w, m)
	}
	var names []string
	for _, t := range m.Topics {
		names = append(names, t.Name)
	}
	if !m.Done {
		drawNames(w, "would be opened: ", names)
		return
	}
	if m.Repeated {
		fmt.Fprintln(w, "an earlier request has made the cut-over, and has moved the groups")
	}
	if drawNames(w, "open to producers: ", names); m.Import == "" {
		return
	}
	if m.Closed > 0 {
		fmt.Fprintf(w, "the import still copies %s\n", phrase.Counted(m.Closed, "topic"))
	}
	fmt.Fprintln(w, "vtopctl status reports clients that stay at the source. If it uses ACLs, keep producers out with:")
	for part := range slices.Chunk(names, 100) {
		fmt.Fprintln(w, "  kafka-acls --bootstrap-server SOURCE --add --deny-principal 'User:*' --operation Write --topic="+
			strings.Join(part, " --topic="))
	}
}

// drawMissing says what a forced cut-over gives up.
func drawMissing(w io.Writer, m *adminapi.ImportMove) {
	fmt.Fprintln(w, "what may be missing (-o json has every range):")
	forced := slices.DeleteFunc(slices.Clone(m.Topics), func(t adminapi.OpenedTopic) bool {
		return !slices.ContainsFunc(t.Ranges, func(r adminapi.OpenedRange) bool { return r.Next > r.Copied })
	})
	table(w, "TOPIC RANGES KNOWN-LAG AGE", forced, func(t adminapi.OpenedTopic) row {
		var progress adminapi.ImportedTopic
		for _, r := range t.Ranges {
			progress.Ranges = append(progress.Ranges, adminapi.ImportedRange{Lag: r.Lag, AgeMS: r.AgeMS})
		}
		sum := display.SumOfImported(progress)
		return row{t.Name, len(t.Ranges), sum.Lag, milliseconds(sum.AgeMS)}
	})
	say := func(text string) { fmt.Fprint(w, wrapped("- ", text)) }
	say("Records: the source had at least KNOWN-LAG more offsets. Any record that is younger than AGE may be lost too, " +
		"and so may topics and partitions from the source's last 30 seconds. With ?, no limit is known.")
	say("Commits: " + display.StagedOffsets(m.OffsetsAt, m.OffsetsExcept) + ". Groups get the records again that they " +
		"have processed since. A group without offsets starts where its auto.offset.reset says.")
	for _, g := range m.Groups {
		if g.Ahead > 0 {
			say(fmt.Sprintf("Group %s has read %s that the copy lacks.", g.Group, display.Counted(g.Ahead, "offset")))
		}
	}
	say("A transaction may be copied in some ranges only, and may not match its group's offsets. Delete the local state " +
		"of Kafka Streams before you start it here.")
}
