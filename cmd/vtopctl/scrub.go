package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func scrubCommand(o *options) *cobra.Command {
	var rate byteRate
	cmd := &cobra.Command{
		Use:   "scrub [TOPIC[/N]]",
		Short: "Verify the sealed segments of all replicas",
		Long: `Every node reads its sealed segments completely, and compares their hashes with the catalogue in the cluster's metadata.
The command prints a result for each segment of each replica:

  ok       the hash matches
  bad      the segment is damaged; the node repairs it from a healthy replica
  unknown  not verified: the catalogue has no hash for it, or the node did not respond

Exit codes: 0 all are ok, 1 some are unknown and none is bad, or the ranges have records but no sealed segment on the
disks, 2 usage error or incomplete response, 3 some are bad.`,
		Example: "  vtopctl scrub\n  vtopctl scrub orders --max-rate 50MB/s\n  vtopctl scrub orders/0 -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := topicArg(strings.Join(args, ""))
			if err != nil {
				return err
			}
			req := adminapi.ScrubRequest{Topic: r.Topic, Range: r.Range, MaxRate: int64(rate)}
			c, err := o.client(cmd.Context())
			if err != nil {
				return err
			}
			out := &scrubOut{w: cmd.OutOrStdout(), json: o.output == "json", ranges: map[string]bool{}}
			sum, err := out.collect(cmd.Context(), c, req)
			if err := out.end(sum, err); err != nil {
				return notStarted(err)
			}
			switch {
			case err != nil:
				return err
			case sum.Bad > 0:
				return exitf(exitRefused,
					"%s repaired if an intact copy exists (vtopctl heal status)",
					phrase.CountedAs(sum.Bad, "segment is bad: it is not served, and is",
						"segments are bad: they are not served, and are"))
			case sum.Unknown > 0:
				return exitf(exitFailed, "%s could not be compared", phrase.Counted(sum.Unknown, "segment"))
			}
			return reportUnscrubbed(o, cmd, r, out.ranges)
		},
	}
	cmd.Flags().Var(&rate, "max-rate", "maximum read rate per node, such as 50MB/s (default: chosen by the node)")
	return cmd
}

// reportUnscrubbed names the ranges with records of which no segment was checked. It fails if that is all (I12).
func reportUnscrubbed(o *options, cmd *cobra.Command, of adminapi.RangeRequest, checked map[string]bool) error {
	ranges, err := rangesWithRecords(o, cmd, of)
	left := slices.DeleteFunc(slices.Clone(ranges), func(name string) bool { return checked[name] })
	why := fmt.Sprintf("the records of %s are in no sealed segment on the disks. Run vtopctl seal, and scrub a few "+
		"seconds later. For tiered records, run vtopctl backup verify --deep", phrase.SomeOf(left))
	switch {
	case err != nil && len(checked) == 0:
		return err
	case len(left) > 0 && len(left) == len(ranges):
		return exitf(exitFailed, "nothing was checked, because %s", why)
	case len(left) > 0:
		fmt.Fprintln(cmd.ErrOrStderr(), "note: some ranges were not checked, because", why)
	case len(checked) == 0:
		fmt.Fprintln(cmd.ErrOrStderr(), "note: nothing was checked, because the ranges have no records")
	}
	return nil
}

// scrubOut prints results as they arrive, because there may be too many to keep in memory.
type scrubOut struct {
	w     io.Writer
	json  bool
	count int
	// ranges has those with a result.
	ranges map[string]bool
}

// collect runs the scrub. Each result ends one wait, and begins the next.
func (s *scrubOut) collect(ctx context.Context, c *adminapi.Client,
	req adminapi.ScrubRequest) (*adminapi.ScrubSummary, error) {
	const what = "the nodes to check the next segment"
	ended := waiting.For(ctx, what)
	defer func() { ended(true) }()
	return adminapi.ScrubRanges.Call(ctx, c, req, func(v adminapi.ScrubVerdict) error {
		ended(true)
		defer func() { ended = waiting.For(ctx, what) }()
		return s.verdict(v)
	})
}

func (s *scrubOut) verdict(v adminapi.ScrubVerdict) error {
	s.count++
	s.ranges[v.Range] = true
	if !s.json {
		_, err := fmt.Fprintf(s.w, "%-8s%-24s%-14s%-12s%12s  %s\n", v.Verdict, v.Range, v.Node, display.Number(v.Base),
			display.Size(v.Bytes),
			v.Reason)
		return err
	}
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	start := ",\n    "
	if s.count == 1 {
		start = "{\n  \"verdicts\": [\n    "
	}
	_, err = fmt.Fprintf(s.w, "%s%s", start, data)
	return err
}

// end prints the totals. In JSON it also prints the error and closes the document, so that the output is valid even
// after an incomplete response.
func (s *scrubOut) end(sum *adminapi.ScrubSummary, failed error) error {
	if !s.json {
		if failed != nil {
			return nil
		}
		_, err := fmt.Fprintf(s.w, "%d ok, %d bad, %d unknown; %s read\n", sum.OK, sum.Bad, sum.Unknown,
			display.Size(sum.Bytes))
		return err
	}
	type tail struct {
		Summary *adminapi.ScrubSummary `json:"summary"`
		Error   string                 `json:"error,omitempty"`
	}
	t := tail{Summary: sum}
	if failed != nil {
		t.Error = failed.Error()
	}
	data, err := json.Marshal(t)
	start := "\n  ],\n  "
	if s.count == 0 {
		start = "{\n  \"verdicts\": [],\n  "
	}
	_, werr := fmt.Fprintf(s.w, "%s%s\n}\n", start, strings.TrimSuffix(strings.TrimPrefix(string(data), "{"), "}"))
	return errors.Join(err, werr)
}
