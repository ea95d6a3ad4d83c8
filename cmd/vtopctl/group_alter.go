package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func groupAlterCommand(o *options) *cobra.Command {
	var req adminapi.ConfigureGroupRequest
	var set []string
	cmd := &cobra.Command{
		Use: "alter GROUP", Short: "Change the settings of a group", Args: cobra.ExactArgs(1),
		Long: `Changes the settings of a group, also before it exists. Either all changes are applied or none. The names and the
values are Kafka's.

Exit codes: 0 success, 2 usage error, invalid setting or no response, 3 refused.`,
		Example: `  vtopctl group alter workers --config share.auto.offset.reset=earliest
  vtopctl group alter workers --config errors.deadletterqueue.topic.name=dlq.jobs
  vtopctl group alter workers --delete-config share.delivery.count.limit`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(set)+len(req.Delete) == 0 {
				return usagef("nothing to change: use --config NAME=VALUE or --delete-config NAME")
			}
			if req.Set, err = parseSettings(set); err != nil {
				return err
			}
			req.Group = args[0]
			return notStarted(show(o, cmd, adminapi.ConfigureGroup, req, func(w io.Writer, g *adminapi.GroupSettings) {
				fmt.Fprintf(w, "group %s: %s\n", plain.Text(g.Group),
					cmp.Or(plain.Line(configText(g.Config)), "all settings have their defaults"))
				for _, note := range g.Notes {
					warnf(cmd, "%s", note)
				}
			}))
		},
	}
	cmd.Flags().StringArrayVar(&set, "config", nil, "setting as NAME=VALUE; may be repeated")
	cmd.Flags().StringSliceVar(&req.Delete, "delete-config", nil, "setting to reset to its default; may be repeated")
	return cmd
}
