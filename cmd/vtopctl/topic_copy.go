package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

const copyHelp = `Creates TARGET with the ranges, the replication factor and the settings of SOURCE, and copies the committed records
that SOURCE has when the command starts. Records keep their range, order, key, value, headers and time. They get new
offsets from 0, and the offsets of groups are not copied. At the end, the command reads TARGET back and compares it.
It waits up to 10 seconds for transactions that are open when it starts.

Until then, TARGET has settings that accept every record and delete none. After a failure, or to add newer records, run
the command again. It continues if TARGET has the first records of SOURCE, and refuses any other existing topic.

Exit codes: 0 copied and compared, 1 failed, incomplete or SOURCE not found, 2 usage error or no response, 3 TARGET is
another topic, or refused by a login or an ACL, 130 interrupted.`

func topicCopyCommand(o *options) *cobra.Command {
	var login kafkaLogin
	cmd := &cobra.Command{
		Use: "copy SOURCE TARGET", Short: "Copy a topic with its ranges and settings, and compare the two", Long: copyHelp,
		Example: "  vtopctl topic copy orders orders-test",
		Args:    cobra.ExactArgs(2),
		RunE:    func(cmd *cobra.Command, args []string) error { return copyTopic(o, cmd, &login, args[0], args[1]) },
	}
	login.bind(cmd)
	return cmd
}

func copyTopic(o *options, cmd *cobra.Command, login *kafkaLogin, source, target string) error {
	switch {
	case source == target:
		return usagef("the source and the target are both %q: name a new topic as the target", source)
	case strings.Contains(source+target, "/"):
		return usagef("topic copy takes whole topics; for one range, pipe topic consume -o json into topic produce")
	}
	cluster, err := login.cluster(o, cmd)
	if err != nil {
		return err
	}
	meter := newMeter(cmd.ErrOrStderr(), copyText)
	result, err := records.Copy(cmd.Context(), cluster, source, target, meter.observer())
	meter.clear()
	failure := login.failure(err)
	if result.Target == "" {
		return failure
	}
	if !result.Verified && !errors.Is(err, records.ErrDiffers) {
		failure = fmt.Errorf("%w\n%s is incomplete, and may not have the settings of %s yet: run the command again to "+
			"continue, or delete it", failure, target, source)
	}
	return cmp.Or(failure, o.print(cmd, result, func(w io.Writer) { drawCopied(w, result) }))
}

func copyText(p records.Progress) string {
	if p.Remaining == 0 {
		return ""
	}
	step := "copying"
	if p.Comparing {
		step = "comparing"
	}
	return fmt.Sprintf("%s: %d%%, %s", step, 100*p.Passed/(p.Passed+p.Remaining), display.Counted(p.Read, "record"))
}

func drawCopied(w io.Writer, c records.Copied) {
	fmt.Fprintf(w, "copied %s (%s) from %s to %s, with %s\n", display.Counted(c.Records, "record"), display.Size(c.Bytes),
		c.Source,
		c.Target, display.Counted(int64(c.Ranges), "range"))
	if c.Existing > 0 {
		fmt.Fprintf(w, "%s already had %s\n", c.Target, display.Counted(c.Existing, "record"))
	}
	if c.Verified {
		fmt.Fprintf(w, "compared %s: both sides are equal\n", display.Counted(c.Existing+c.Records, "record"))
	}
	if c.Newer > 0 {
		fmt.Fprintf(w, "%s has %s after these: run the command again to add %s\n", c.Source,
			display.Counted(c.Newer, "offset"), phrase.Plural(c.Newer, "it", "them"))
	}
}
