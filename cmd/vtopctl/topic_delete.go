package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const topicDeleteHelp = `Deletes a topic and all its records. If standard input is a terminal, you must type the topic's name to confirm, unless
you pass --yes. A topic with the setting vtop.deletion.protection=true cannot be deleted.

If the nodes have a --store, topic undelete can bring it back for --backup-keep. Otherwise the deletion is permanent.`

func topicDeleteCommand(o *options) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete TOPIC", Short: "Delete a topic and all its records", Long: topicDeleteHelp, Args: cobra.ExactArgs(1),
		Example: "  vtopctl topic delete orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			nodes, err := o.fleet()
			if err != nil {
				return err
			}
			undoable, prospect := display.UndoProspect(cmd.Context(), nodes, args[0])
			t, err := ask(cmd.Context(), o, fleet.AskTime, adminapi.GetTopic, adminapi.TopicRequest{Topic: args[0]})
			if err == nil && t.Import != "" {
				prospect += fmt.Sprintf(". Import %s copies the topic again if the source has it, "+
					"unless its --exclude has the name", t.Import)
			}
			if err == nil && len(t.DeadLettersOf) > 0 {
				prospect += ". " + display.LosingLetterTopic(t)
			}
			if !yes && terminal(cmd.InOrStdin()) {
				fmt.Fprintf(cmd.ErrOrStderr(), "This deletes topic %s and all its records; %s.\n", args[0], prospect)
				if err := confirmByName(cmd, args[0]); err != nil {
					return err
				}
			}
			if _, err := call(o, cmd, adminapi.DeleteTopic, adminapi.TopicRequest{Topic: args[0]}); err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "note:", prospect)
			gone := struct {
				Name     string `json:"name"`
				Deleted  bool   `json:"deleted"`
				Undoable bool   `json:"undoable"`
			}{args[0], true, undoable}
			return o.print(cmd, gone, func(w io.Writer) { fmt.Fprintf(w, "topic %s deleted\n", args[0]) })
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}

const topicUndeleteHelp = `Brings back the last deleted topic with this name, with every acknowledged record, its settings and the offsets of its
groups. The cluster must have had a --store when the topic was deleted, at most --backup-keep ago.

` + restoreExitHelp

func topicUndeleteCommand(o *options) *cobra.Command {
	w := &waiter{options: o}
	var req adminapi.UndeleteRequest
	cmd := &cobra.Command{
		Use: "undelete TOPIC", Short: "Bring back a deleted topic", Long: topicUndeleteHelp, Args: cobra.ExactArgs(1),
		Example: "  vtopctl topic undelete orders\n  vtopctl topic undelete orders --as orders-old    # if the name is taken",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := refuseEmpty(cmd, "as", "id"); err != nil {
				return err
			}
			req.Topic = args[0]
			plan, err := call(o, cmd, adminapi.UndeleteTopic, req)
			return followRestore(w, cmd, restoreResult{RestorePlan: plan, DryRun: req.DryRun, undelete: true}, err)
		},
	}
	cmd.Flags().Var(input.TextFlag(&req.As), "as", "give the topic another name")
	cmd.Flags().Var(input.TextFlag(&req.ID), "id", "id of an earlier deleted topic with this name; --dry-run lists them")
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "only check that the topic can be brought back")
	w.addFlags(cmd, "return once the restore has begun")
	return cmd
}
