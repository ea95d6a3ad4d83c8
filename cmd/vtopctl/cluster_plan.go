package main

import "github.com/spf13/cobra"

func clusterPlanCommand(*options) *cobra.Command {
	return &cobra.Command{Use: "plan CLUSTER NAME=ADDRESS...", Short: "Write the keys and settings of a cluster's nodes"}
}
