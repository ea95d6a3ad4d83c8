package main

import (
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/kube"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// stopCheckPause is the time between two checks of node safe-to-stop --wait.
const stopCheckPause = time.Second

// stopCheck has the flags of node safe-to-stop.
type stopCheck struct {
	wait        time.Duration
	pauseTopics []string
}

func nodeSafeToStopCommand(o *options) *cobra.Command {
	var check stopCheck
	cmd := &cobra.Command{
		Use:   "safe-to-stop NODE",
		Short: "Check whether a node can be stopped without losing a majority",
		Long: `Checks that, without this node, every range keeps a majority of running, healthy and up-to-date voters, and Raft keeps
its majority. If anything can't be checked, stopping the node counts as not safe.

A topic with fewer than three replicas cannot spare one, however long you wait. Add replicas, or accept its pause with
--pause-topics. --wait ends immediately on such a reason, which has the field "permanent" in JSON.

Exit codes: 0 safe, 1 not safe (all reasons are listed), 2 usage error or no response.`,
		Example: `  vtopctl node safe-to-stop n2 --wait 10m && systemctl restart vtopd
  vtopctl node safe-to-stop n2 --pause-topics 'scratch,test-*'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return notStarted(check.run(o, cmd, args[0])) },
	}
	cmd.Flags().DurationVar(&check.wait, "wait", 0, "repeat the check for up to this long, while waiting can help")
	cmd.Flags().StringSliceVar(&check.pauseTopics, "pause-topics", nil,
		"topics with fewer than three replicas that may pause; * matches any text")
	return cmd
}

func (c stopCheck) validate() error {
	if c.wait < 0 {
		return usagef("--wait %s: want a time of 0 or more, such as 10m", c.wait)
	}
	for _, pattern := range c.pauseTopics {
		if _, err := path.Match(pattern, ""); err != nil {
			return usagef("--pause-topics %q: want names of topics, in which * matches any text", pattern)
		}
	}
	return nil
}

func (c stopCheck) run(o *options, cmd *cobra.Command, node string) error {
	if err := c.validate(); err != nil {
		return err
	}
	s, pausing, err := c.await(o, cmd, node)
	if err != nil {
		return err
	}
	if err := o.print(cmd, s, func(w io.Writer) { drawSafeToStop(w, s, pausing) }); err != nil {
		return err
	}
	return stopVerdict(s)
}

// await returns the last verdict, without the reasons of the topics that may pause, and those topics.
func (c stopCheck) await(o *options, cmd *cobra.Command, node string) (*adminapi.SafeToStop, []string, error) {
	defer waiting.For(cmd.Context(), node+" to be safe to stop")(true)
	giveUp := time.Now().Add(c.wait)
	for {
		s, err := call(o, cmd, adminapi.GetSafeToStop, adminapi.NodeRequest{Node: node})
		late := !time.Now().Before(giveUp)
		if err == nil {
			if pausing := c.acceptPauses(s); s.Safe || late || slices.ContainsFunc(s.Reasons, isPermanent) {
				return s, pausing, nil
			}
		} else if late || !passes(err) {
			return nil, nil, err
		}
		if wait.Sleep(cmd.Context(), stopCheckPause) != nil {
			return nil, nil, exitf(exitInterrupted, "interrupted: it is not known whether %s is safe to stop", node)
		}
	}
}

// passes reports whether an error can come from a node that is restarting.
func passes(err error) bool {
	return fleet.HasCode(err, adminapi.CodeNotReady, adminapi.CodeUnavailable, adminapi.CodeTimeout,
		adminapi.CodeUnreachable)
}

// acceptPauses removes the reasons of the topics that may pause, and returns those topics.
func (c stopCheck) acceptPauses(s *adminapi.SafeToStop) (pausing []string) {
	s.Reasons = slices.DeleteFunc(s.Reasons, func(why adminapi.Reason) bool {
		accepted := kube.MayPause(c.pauseTopics, why.PausesTopic)
		if accepted {
			pausing = append(pausing, why.PausesTopic)
		}
		return accepted
	})
	s.Safe = s.Safe || len(pausing) > 0 && len(s.Reasons)+len(s.Unknown) == 0
	return slices.Compact(pausing)
}

func isPermanent(why adminapi.Reason) bool { return why.Permanent }

func drawSafeToStop(w io.Writer, s *adminapi.SafeToStop, pausing []string) {
	switch {
	case s.Safe && len(pausing) > 0:
		fmt.Fprintf(w, "%s may be stopped: only %s will pause\n", s.Node, phrase.SomeOf(pausing))
		fmt.Fprintln(w, "keep its disk: the other nodes may lack acknowledged records of what pauses")
	case s.Safe:
		fmt.Fprintf(w, "%s may be stopped: every range and the metadata keep their majority\n", s.Node)
	}
	reasons := slices.Clone(s.Reasons)
	for i := 1; i < len(reasons); i++ {
		if reasons[i].Hint == reasons[i-1].Hint { // the ranges of a topic share one hint
			reasons[i-1].Hint = ""
		}
	}
	drawReasons(w, s.Node+" must not be stopped now:", reasons)
	drawReasons(w, "could not be checked:", s.Unknown)
}

func stopVerdict(s *adminapi.SafeToStop) error {
	if s.Safe {
		return nil
	}
	var lasting []string
	for _, why := range s.Reasons {
		if why.Permanent && why.PausesTopic != "" {
			lasting = append(lasting, why.PausesTopic)
		} else if why.Permanent {
			lasting = append(lasting, "the "+why.Subject)
		}
	}
	text := fmt.Sprintf("not safe to stop %s: %s, %d unknown", s.Node, phrase.Counted(len(s.Reasons), "reason"),
		len(s.Unknown))
	if len(lasting) > 0 {
		text += fmt.Sprintf(". Waiting does not help: %s cannot spare it", phrase.SomeOf(slices.Compact(lasting)))
	}
	return exitf(exitFailed, "%s", text)
}
