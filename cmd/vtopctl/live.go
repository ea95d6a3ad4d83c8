package main

import (
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// What checks ask the running cluster, to learn what they should have covered.

func askLive(o *options, cmd *cobra.Command) (_ *archive.Live, err error) {
	c := new(archive.Live)
	// In this order, a restore that ends meanwhile is either running, or has its topics.
	if c.Restore, err = call(o, cmd, adminapi.GetRestore, adminapi.None{}); err != nil {
		return nil, err
	}
	if c.Topics, err = call(o, cmd, adminapi.ListTopics, adminapi.None{}); err != nil {
		return nil, err
	}
	c.Backups, err = call(o, cmd, adminapi.GetBackups, adminapi.None{})
	return c, err
}

// rangesWithRecords names those of some ranges that have records. An empty topic means all but the audit trail.
func rangesWithRecords(o *options, cmd *cobra.Command, of adminapi.RangeRequest) (names []string, _ error) {
	leases, err := call(o, cmd, adminapi.ListLeases, adminapi.OfTopic{Topic: of.Topic})
	for _, l := range leases {
		selected := (of.Range == adminapi.AllRanges || of.Range == l.Range) && (of.Topic != "" || l.Topic != audit.Topic)
		if selected && max(l.Floor, l.HighWatermark) > max(l.LogStart, 0) {
			names = append(names, display.RangeName(l.Topic, l.Range))
		}
	}
	return names, err
}
