package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// screenHeight is the number of lines that the status fills at most without --all. It leaves room for the error
	// message and the prompt on a terminal of 24 lines.
	screenHeight = 22
	// shownSymptoms is the number of symptoms that are listed under one cause without --all.
	shownSymptoms = 3
)

func statusCommand(o *options) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show whether anything is unavailable, why, and what to do",
		Long: `Shows the cluster as the responding node sees it, on one screen. The first line says whether any range takes
no writes, and what to do. The root causes follow, the most urgent first, each with its symptoms.

The exit code is 0 if all ranges take writes, and 1 if some range does not or the node is not ready.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, silence := o.status()
			if s == nil {
				return silence
			}
			if silence != nil && !terminal(cmd.OutOrStdout()) { // a script may search the output to check that node
				cmd.SetOut(cmd.ErrOrStderr())
			}
			err := o.print(cmd, s, func(w io.Writer) {
				drawStatus(w, s, o.opened.ProbeUnreachable(cmd.Context(), s.Nodes), all)
			})
			return cmp.Or(silence, err, statusError(s))
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every problem and every node, even if that takes more than one screen")
	return cmd
}

// statusError returns nil if every range is known to take writes.
func statusError(s *adminapi.Status) error {
	c := s.Counts
	blocked := c.Ranges - c.RangesServing - c.RangesUnknown
	switch {
	case s.ClusterID == "":
		return exitf(exitFailed, "node %s is in no cluster yet", s.Node)
	case !s.Ready:
		return exitf(exitFailed, "node %s is not ready: it does not know the state of the cluster", s.Node)
	case s.Health == "unavailable" && blocked == 0:
		return exitf(exitFailed, "node %s does not know the state of %d of %s", s.Node, c.RangesUnknown,
			phrase.Counted(c.Ranges, "range"))
	case s.Health == "unavailable":
		return exitf(exitFailed, "%d of %s %s no writes", blocked, phrase.Counted(c.Ranges, "range"),
			phrase.Plural(blocked, "takes", "take"))
	}
	return nil
}

// drawStatus prints the summary, the causes, the totals and the nodes. Without all, it leaves out what does not fit on
// one screen: first the nodes, then the least urgent causes. running is the result of ProbeUnreachable.
func drawStatus(w io.Writer, s *adminapi.Status, running []string, all bool) {
	head := statusHead(s, running)
	if !s.Ready {
		fmt.Fprint(w, head, "\n", notReadyText(s), problemsText(s.Problems))
		return
	}
	all = all || s.Summary == "" // an older vtopd sends no causes either, so only the problems say what is wrong
	totals := totalsText(s, all)
	room := screenHeight - height(head+totals) - 2 // an empty line, and the last line that points to --all
	fmt.Fprint(w, head)
	var hidden []string
	for i, c := range s.Causes {
		text := causeText(c, all)
		if !all && i > 0 && height(text) > room {
			hidden = append(hidden, english.Plural(len(s.Causes)-i, "more cause", ""))
			break
		}
		fmt.Fprint(w, text)
		room -= height(text)
	}
	fmt.Fprint(w, "\n", totals)
	var nodes strings.Builder
	drawNodeStates(&nodes, s.Nodes)
	if all || len(hidden) == 0 && height(nodes.String()) < room {
		fmt.Fprint(w, "\n", nodes.String())
	} else {
		hidden = append(hidden, "the nodes")
	}
	if len(s.Problems) > len(s.Causes) {
		hidden = append(hidden, english.Plural(len(s.Problems), "individual problem", ""))
	}
	if all {
		if s.SetAside != nil {
			fmt.Fprint(w, "\nSet aside:\n")
			drawSetAside(w, s.SetAside.Items)
			if more := s.SetAside.Count - len(s.SetAside.Items); more > 0 {
				fmt.Fprintf(w, "(and %d more; vtopctl aside list shows all)\n", more)
			}
		}
		fmt.Fprint(w, problemsText(s.Problems))
	} else if len(hidden) > 0 {
		fmt.Fprintf(w, "(vtopctl status --all also lists %s)\n", english.WordSeries(hidden, "and"))
	}
}

func height(text string) int { return strings.Count(text, "\n") }

// statusHead returns the summary, and what is known about nodes that are running but not alive.
func statusHead(s *adminapi.Status, running []string) string {
	text := wrapped("", cmp.Or(s.Summary, "health: "+s.Health)) // an older vtopd sends no summary
	if len(running) > 0 {
		text += wrapped("", fmt.Sprintf("The network between the nodes is cut: vtopctl reaches %s, but %s does not",
			english.WordSeries(running, "and"), s.Node))
	}
	if s.Upgrade != "" {
		text += wrapped("", s.Upgrade)
	}
	if s.Backup != "" {
		text += wrapped("", s.Backup)
	}
	for _, note := range slices.Concat(s.Tiering, s.Notes) {
		text += wrapped("", note)
	}
	starting := slices.DeleteFunc(slices.Clone(s.Nodes), func(n adminapi.Node) bool { return !n.Starting })
	if len(starting) > 2 {
		return text + fmt.Sprintf("%d nodes have just started and are catching up\n", len(starting))
	}
	for _, n := range starting {
		text += fmt.Sprintf("%s started %d s ago and is catching up\n", n.Name, n.UptimeMS/1000)
	}
	return text
}

func notReadyText(s *adminapi.Status) string {
	reason := wrapped("reason  ", orDash(s.Reason))
	if s.ClusterID == "" {
		return fmt.Sprintf("node    %s, in no cluster yet\n%s", s.Node, reason)
	}
	return fmt.Sprintf("cluster %s\nnode    %s, not ready\n%s", s.ClusterID, s.Node, reason)
}

func causeText(c adminapi.Cause, all bool) string {
	text := "\n" + wrapped("* ", c.Message)
	for i, symptom := range c.Symptoms {
		if !all && i == shownSymptoms && len(c.Symptoms) > i+1 {
			text += fmt.Sprintf("    - and %s\n", phrase.Counted(len(c.Symptoms)-i, "more symptom"))
			break
		}
		text += wrapped("    - ", symptom)
	}
	if c.Hint != "" {
		text += wrapped("  To do: ", c.Hint)
	}
	return text
}

func problemsText(problems []adminapi.Problem) string {
	var text strings.Builder
	for i, p := range problems {
		if i == 0 {
			text.WriteString("\n")
		}
		text.WriteString(wrapped(p.Kind+": ", p.Subject+": "+p.Message))
		if p.Hint != "" {
			text.WriteString(wrapped("  ", p.Hint))
		}
	}
	return text.String()
}

func totalsText(s *adminapi.Status, all bool) string {
	c := s.Counts
	text := fmt.Sprintf("health  %s, %d of %s alive\n", s.Health, c.NodesAlive, phrase.Counted(c.Nodes, "node"))
	text += fmt.Sprintf("ranges  %d in %s: %d serving, %d promoting, %d unavailable", c.Ranges,
		english.Plural(c.Topics, "topic", ""), c.RangesServing, c.RangesPromoting, c.RangesUnavailable-c.RangesUnknown)
	if c.RangesUnknown > 0 {
		text += fmt.Sprintf(", %d unknown", c.RangesUnknown)
	}
	text += "\n"
	text += fmt.Sprintf("raft    leader %s, applied index %d on %s\n", cmp.Or(s.RaftLeader, "unknown"), s.AppliedIndex,
		s.Node)
	text += fmt.Sprintf("cluster %s, generation %s, feature level %d\n", s.ClusterID, vtop.Generation(s.Generation),
		s.FeatureLevel)
	text += fmt.Sprintf("version %s on %s\n", orDash(s.Version), s.Node)
	for i, r := range s.Recoveries {
		if all || i == len(s.Recoveries)-1 {
			without := ""
			if len(r.Lost) > 0 {
				without = ", without " + strings.Join(r.Lost, ", ")
			}
			text += wrapped("        ", fmt.Sprintf("recovered from %s at %s as generation %s%s: %s may lack acknowledged "+
				"records (vtopctl lease show TOPIC/N), %d had no usable replica", r.Node, display.Moment(r.At), r.Generation,
				without, phrase.Counted(r.Truncated, "range"), r.Unavailable))
		}
	}
	return text + accessText(s.Access) + drillsText(s.Nodes, all)
}

// drillsText names the nodes that allow drills, so that the flag is not left on by accident.
func drillsText(nodes []adminapi.Node, all bool) string {
	var names []string
	for _, n := range nodes {
		if n.AllowsDrills && all {
			names = append(names, n.Name+" (restarted by "+n.ReturnsBy+")")
		} else if n.AllowsDrills {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return wrapped("drills  ", "may kill, pause and wipe (--allow-drills): "+strings.Join(names, ", "))
}
