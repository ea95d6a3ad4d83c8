package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func topicTrimCommand(o *options) *cobra.Command {
	var req adminapi.TrimRequest
	var before string
	var yes bool
	cmd := &cobra.Command{
		Use: "trim TOPIC[/N]", Aliases: []string{"trim-prefix"}, Short: "Delete the oldest records of a topic",
		Long: `Permanently deletes the records before an offset or a time, in one range or in all. With --before end, it deletes
all records but keeps the topic. The disk space is free once a segment has no record left.

The command names the consumer groups that have not read those records. If standard input is a terminal, you must type
the topic's name to confirm, unless you pass --yes.

Exit codes: 0 success, 1 topic not found or some ranges failed, 2 usage error or no response, 3 refused.`,
		Example: `  vtopctl topic trim orders --before -7d --dry-run
  vtopctl topic trim orders/3 --before 1200
  vtopctl topic trim orders --before end`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if req.Topic, req.Range, err = topicAndRange(cmd, args[0]); err != nil {
				return err
			}
			if err := trimBefore(&req, before, time.Now()); err != nil {
				return err
			}
			if !req.DryRun && !yes && terminal(cmd.InOrStdin()) {
				if err := confirmTrim(o, cmd, &req); err != nil {
					return err
				}
			}
			return showAndCheck(o, cmd, adminapi.TrimTopic, req, drawTrimmed, trimError)
		},
	}
	cmd.Flags().StringVar(&before, "before", "",
		"first `position` to keep: an offset, a time (-7d, 2026-02-14T08:00:00Z) or end")
	for _, name := range []string{"offset", "to", "until"} {
		cmd.Flags().AddFlag(aliasFlag(cmd.Flags().Lookup("before"), name))
	}
	for _, name := range []string{"before", "to"} {
		completeWords(cmd, name, "end")
	}
	addRangeFlag(cmd, "trim only this range")
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would be deleted")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}

// trimBefore parses the value of --before.
func trimBefore(req *adminapi.TrimRequest, text string, now time.Time) error {
	if _, err := input.Choice(text, "end", adminapi.ToLatest); err == nil {
		req.To = adminapi.ToLatest
		return nil
	}
	offset, err := input.Int(text)
	switch {
	case text == "" || err == nil && offset < 0:
		return usagef("--before needs the first position to keep: an offset from 0, a time such as -7d, or end")
	case err == nil:
		req.To, req.Offset = adminapi.ToOffset, offset
		return nil
	}
	if req.Time, err = input.Time(text, now); err != nil {
		return usagef("--before: want an offset, a time or end: %w", err)
	}
	if req.Time.After(now) {
		return usagef("--before %s is in the future: to delete all records, write --before end", text)
	}
	req.To = adminapi.ToTime
	return nil
}

// confirmTrim shows a dry run, and limits the request to those offsets, so that newer records are kept.
func confirmTrim(o *options, cmd *cobra.Command, req *adminapi.TrimRequest) error {
	dry := *req
	dry.DryRun = true
	plan, err := call(o, cmd, adminapi.TrimTopic, dry)
	if err != nil {
		return err
	}
	*req = adminapi.TrimRequest{TopicRequest: req.TopicRequest, Range: req.Range, To: adminapi.ToOffsets,
		TopicID: plan.TopicID, Offsets: map[int32]int64{}}
	for _, r := range plan.Ranges {
		req.Offsets[r.Range] = r.After
	}
	if trimmedRecords(plan) == 0 {
		return nil
	}
	drawTrim(cmd.ErrOrStderr(), plan, "This permanently deletes %s.\n")
	return confirmByName(cmd, req.Topic)
}

func trimmedRecords(t *adminapi.Trimmed) (n int64) {
	for _, r := range t.Ranges {
		n += max(0, r.After-r.Before-r.InGaps)
	}
	return n
}

func drawTrimmed(w io.Writer, t *adminapi.Trimmed) {
	if t.DryRun {
		drawTrim(w, t, "would delete %s; nothing was changed (--dry-run)\n")
	} else {
		drawTrim(w, t, "deleted %s\n")
	}
}

func drawTrim(w io.Writer, t *adminapi.Trimmed, summary string) {
	table(w, "RANGE OLD-START NEW-START RECORDS", t.Ranges, func(r adminapi.TrimmedRange) row {
		return row{display.RangeName(t.Topic, r.Range), r.Before, r.After, max(adminapi.Unknown, r.After-r.Before-r.InGaps)}
	})
	fmt.Fprintf(w, summary, display.UpTo(trimmedRecords(t), t.Gaps)+display.Counted(trimmedRecords(t), "record"))
	for _, id := range slices.Sorted(maps.Keys(t.Unread)) {
		fmt.Fprintln(w, display.Unread(id, t.Unread[id], t.Gaps))
	}
}

func trimError(t *adminapi.Trimmed) error {
	for _, r := range t.Ranges {
		if r.Error != "" {
			return exitf(exitFailed, "%s may not be trimmed: %s; run the command again", display.RangeName(t.Topic, r.Range),
				r.Error)
		}
	}
	return nil
}
