package main

import "github.com/spf13/cobra"

func clusterCommand(o *options) *cobra.Command {
	return parentCommand("cluster", "Plan and create a new cluster", clusterPlanCommand(o), clusterInitCommand(o))
}
