package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/internal/textsearch"
	"github.com/vtop-log/vtop/internal/base/input"
)

const consumeHelp = `Prints the records of a topic, or searches them. By default it reads from the start to the present end.

A position is start, end, an offset, -5 (five before the end), or a time such as 2026-02-14T08:00:00Z or -1h.
--group commits what was printed, so the group's other members will not get those records. --no-commit only looks.

Exit codes: 0 success, also without a match, after a closed pipe, and after Ctrl-C with --follow; 1 failed or not found;
2 usage error or no response; 3 refused by a login or an ACL; 130 interrupted.`

const readCommitted = "read_committed"

type consumeFlags struct {
	login                          kafkaLogin
	decode                         decodeFlags
	query                          records.Query
	from, offset, until, last, num string
	key, regex, text               string
	headers                        []string
	ignoreCase, fromBeginning      bool
	format, delimiter, isolation   string
	queue, commitUnmatched         bool
	ack                            string
}

func topicConsumeCommand(o *options) *cobra.Command {
	f := &consumeFlags{format: "table", isolation: readCommitted, ack: "accept"}
	cmd := &cobra.Command{
		Use: "consume TOPIC[/N]", Short: "Print, follow or search the records of a topic, or take them from a queue",
		Long: consumeHelp,
		Example: `  vtopctl topic consume orders --last 10
  vtopctl topic consume orders --from end --follow
  vtopctl topic consume orders --key order-17
  vtopctl topic consume orders --from -1h --grep timeout
  vtopctl topic consume orders/2 --from 1200 --until 1300 -o json
  vtopctl topic consume orders --group billing --no-commit -n 1`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(o, cmd, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.from, "from", "", "first `position` to read: start, end, an offset or a time (default start)")
	flags.StringVar(&f.until, "until", "", "first `position` not to read: an offset or a time")
	flags.StringVar(&f.offset, "offset", "", "--from and --until as `FROM[:UNTIL]`, like rpk's flag")
	flags.BoolVar(&f.fromBeginning, "from-beginning", false, "the same as --from start")
	_ = flags.MarkHidden("from-beginning") // fails only for an unknown flag
	for _, flag := range []string{"from", "until", "offset"} {
		completeWords(cmd, flag, "start", "end")
	}
	flags.StringVar(&f.last, "last", "", "start with the newest `N` matching records of the topic")
	flags.StringVarP(&f.num, "num", "n", "", "stop after `N` matching records")
	flags.BoolVarP(&f.query.Follow, "follow", "f", false, "wait for new records, until Ctrl-C, --until or --num")
	addRangeFlag(cmd, "read only this range")
	flags.StringVarP(&f.query.Group, "group", "g", "", "read as a member of this consumer group, and commit offsets")
	flags.BoolVar(&f.query.Peek, "no-commit", false, "start at the offsets of --group, but don't join it or commit")
	flags.BoolVar(&f.commitUnmatched, "commit-unmatched", false,
		"let a search with --group also commit the records that it does not print")
	flags.BoolVar(&f.queue, "queue", false, "read as a member of the share group that --group names")
	addChoice(cmd, &f.ack, "ack", "", "what --queue does with a printed record", "accept", "release", "reject")
	addChoice(cmd, &f.isolation, "isolation-level", "", "records of transactions", readCommitted, "read_uncommitted")
	flags.StringVarP(&f.key, "key", "k", "", "only records with exactly this key")
	flags.StringArrayVarP(&f.headers, "header", "H", nil,
		"only records with this header, NAME or NAME=VALUE; may be repeated")
	flags.StringVar(&f.text, "grep", "", "only records with this `text` in the key, the value or a header's value")
	flags.StringVar(&f.regex, "regex", "", "like --grep, for a regular `expression` (RE2)")
	flags.BoolVarP(&f.ignoreCase, "ignore-case", "i", false, "ignore the case of --grep or --regex")
	addByteFlags(cmd, "key", "header", "grep")
	addChoice(cmd, &f.format, "output", "o", "output format", "table", "json", "raw")
	flags.AddFlag(aliasFlag(flags.Lookup("output"), "format"))
	flags.StringVarP(&f.delimiter, "delimiter", "D", `\n`, `text after each value of -o raw; may be empty (default \n)`)
	flags.Lookup("delimiter").DefValue = "" // the help would double the backslash
	f.decode.bind(cmd)
	f.login.bind(cmd)
	return cmd
}

// abandonAfter is how long an interrupted read may take to end. A write to a full pipe can't be cancelled.
const abandonAfter = 5 * time.Second

func (f *consumeFlags) run(o *options, cmd *cobra.Command, arg string) (err error) {
	if err := cmp.Or(checkSwallowedFlags(cmd, os.Args), checkNotEmpty(cmd)); err != nil {
		return err
	}
	if f.query.Topic, f.query.Range, err = topicAndRange(cmd, arg); err != nil {
		return err
	}
	filterErr := f.parseFilter(cmd)
	if err := f.checkQueue(cmd); err != nil {
		return err
	}
	if err := errors.Join(f.parsePositions(cmd, time.Now()), filterErr, f.checkGroup(cmd)); err != nil {
		return err
	}
	f.query.Committed = f.isolation == readCommitted
	delimiter, err := separatorFlag(cmd, "delimiter", f.delimiter)
	if err != nil {
		return err
	}
	meter := newMeter(cmd.ErrOrStderr(), display.SearchText)
	options, err := f.decode.options(cmd, f.query.Follow, meter.observer().Note)
	if err != nil {
		return err
	}
	cluster, err := f.login.cluster(o, cmd)
	if err != nil {
		return err
	}
	view := recordview.New(cmd.Context(), options)
	view.Attach(&f.query.Filter)
	if f.format == "raw" && cmd.Flags().Changed("schema-registry") && f.decode.registry.URLs != "" {
		warnf(cmd, "-o raw prints the bytes of each value; -o json has the decoded form in value_decoded")
	}
	printer := newRecordPrinter(cmd.OutOrStdout(), f.format, delimiter, view, meter)
	if f.commits() || f.queue {
		printer.awaitReader(cmd.Context(), os.Stdout, f.queue)
		f.query.Piped = printer.pipe != nil
	}
	return f.read(cmd, cluster, printer)
}

// checkNotEmpty refuses the flags without which the command would read more than was meant.
func checkNotEmpty(cmd *cobra.Command) error {
	for _, name := range []string{"group", "from", "until", "offset", "grep", "regex"} {
		if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == "" {
			return usagef("--%s is empty: is a variable empty? Give it a value, or leave the flag out", name)
		}
	}
	return nil
}

func (f *consumeFlags) read(cmd *cobra.Command, cluster records.Cluster, printer *recordPrinter) error {
	signal.Ignore(syscall.SIGPIPE) // so that the command can leave its group when the reader of its output ends
	meter := printer.meter
	var done records.Progress
	ended := make(chan error, 1)
	go func() {
		var err error
		done, err = records.Consume(cmd.Context(), cluster, f.query, printer, meter.observer())
		printer.view.Close()
		meter.clear()
		for _, text := range printer.view.Caveats(done, printer.undecoded) {
			meter.observer().Note(text)
		}
		if f.commits() && errors.Is(err, syscall.EPIPE) && done.Committed < done.Matched {
			meter.observer().Note(fmt.Sprintf("the reader of the output has ended early, so group %q has committed only "+
				"%s; --num N takes an exact number", f.query.Group, display.Counted(done.Committed, "record")))
		}
		ended <- err
	}()
	stop := context.AfterFunc(cmd.Context(), func() {
		if time.Sleep(abandonAfter); f.queue {
			ended <- errors.New("interrupted while the output or a node was blocked: the group may deliver the last " +
				"records again")
		} else {
			ended <- context.Canceled
		}
	})
	defer stop()
	switch err := <-ended; {
	case errors.Is(err, syscall.EPIPE), errors.Is(err, context.Canceled) && f.query.Follow && !timedOut(cmd.Context()):
		return nil
	case err != nil:
		return f.login.failure(err)
	}
	if err := printer.view.Failure(done); err != nil {
		return &exitError{exitFailed, err}
	} else if printer.undecoded > 0 && printer.view.Searches() {
		return exitf(exitFailed, "the output has records that may not match")
	} else if done.Matched == 0 && f.format == "table" {
		fmt.Fprintln(cmd.ErrOrStderr(), display.NothingFound(done))
	}
	return nil
}

func (f *consumeFlags) commits() bool { return f.query.Group != "" && !f.query.Peek && !f.queue }

func (f *consumeFlags) parsePositions(cmd *cobra.Command, now time.Time) (err error) {
	starts := 0
	for _, flag := range []string{"from", "offset", "last", "from-beginning"} {
		if cmd.Flags().Changed(flag) {
			starts++
		}
	}
	if starts > 1 {
		return usagef("--from, --offset and --last each say where to start: choose one")
	}
	if starts > 0 && f.query.Group != "" && !cmd.Flags().Changed("last") {
		fmt.Fprintln(cmd.ErrOrStderr(), "note: the group's committed offsets come first, so this start applies only if "+
			"it has none; 'vtopctl group offsets reset' moves them")
	}
	fromFlag, untilFlag := "from", "until"
	if f.offset != "" {
		fromFlag, f.from = "offset", f.offset
		if from, until, ok := cutSpan(f.offset, now); ok && f.until == "" {
			untilFlag, f.from, f.until = "offset", from, until
		}
	}
	if f.query.From, err = records.ParsePosition(fromFlag, f.from, now); err != nil {
		return err
	}
	if f.query.Until, err = records.ParsePosition(untilFlag, f.until, now); err != nil {
		return err
	}
	if f.until != "" && f.query.Until == (records.Position{}) || f.query.From.After(f.query.Until) {
		return usagef("--%s %s is before the first position to read", untilFlag, f.until)
	}
	last, err := positive(cmd, "last", f.last, maxLast)
	if err != nil {
		return err
	}
	f.query.Last = int(last)
	f.query.Limit, err = positive(cmd, "num", f.num, 1<<62)
	return err
}

// maxLast limits the memory for the search of --last, which is 32 bytes for each record and range.
const maxLast = 1_000_000

func positive(cmd *cobra.Command, flag, text string, most int64) (int64, error) {
	if !cmd.Flags().Changed(flag) {
		return 0, nil
	}
	n, err := input.Int(text)
	if err != nil || n < 1 {
		return 0, usagef("--%s %q: want a number from 1", flag, text)
	}
	if n > most {
		return 0, usagef("--%s %d: the limit is %d; use --from -%[2]d for that many offsets of each range", flag, n, most)
	}
	return n, nil
}

// cutSpan splits FROM:UNTIL. Times have colons of their own, so it tries each colon. As in rpk, an @ at the start makes
// both sides times.
func cutSpan(text string, now time.Time) (from, until string, ok bool) {
	for i, c := range text {
		if c != ':' {
			continue
		}
		from, until = text[:i], text[i+1:]
		if strings.HasPrefix(from, "@") && until != "" && until != "end" && until[0] != '@' {
			until = "@" + until
		}
		_, fromErr := records.ParsePosition("", from, now)
		if _, untilErr := records.ParsePosition("", until, now); fromErr == nil && untilErr == nil {
			return from, until, true
		}
	}
	return "", "", false
}

func (f *consumeFlags) parseFilter(cmd *cobra.Command) (err error) {
	filter := &f.query.Filter
	if filter.Key, err = encodedFlag(cmd, "key"); err != nil {
		return err
	} else if cmd.Flags().Changed("key") {
		filter.TypeKey(f.key)
	}
	if filter.Headers, err = encodedHeaders(cmd); err != nil {
		return err
	}
	for _, text := range f.headers {
		h, err := headerArg(cmd, text)
		if err != nil {
			return err
		}
		filter.TypeHeader(h)
	}
	return f.parseText(cmd)
}

func (f *consumeFlags) parseText(cmd *cobra.Command) error {
	filter := &f.query.Filter
	data, err := encodedFlag(cmd, "grep")
	switch {
	case err != nil:
		return err
	case (f.text != "" || data != nil) && f.regex != "":
		return usagef("--grep and --regex both search the text: choose one")
	case f.ignoreCase && f.text+f.regex == "":
		return usagef("--ignore-case needs --grep or --regex")
	case data != nil:
		filter.Text = textsearch.Bytes(data)
	case f.regex == "":
		if err := filter.TypeText(f.text, f.ignoreCase); err != nil {
			return usagef("--grep: %w", err)
		}
	default:
		expression := f.regex
		if f.ignoreCase {
			expression = "(?i)" + expression
		}
		pattern, err := regexp.Compile(expression)
		if err != nil {
			return usagef("--regex: %w; --grep searches for plain text", err)
		}
		filter.Text = textsearch.Pattern(pattern)
	}
	return nil
}

func (f *consumeFlags) checkGroup(cmd *cobra.Command) error {
	searches := f.query.Filter.Selects() || cmd.Flags().Changed("filter")
	switch q := &f.query; {
	case q.Group == "" && q.Peek:
		return usagef("--no-commit needs --group: without a group, nothing is committed")
	case q.Group != "" && q.Last > 0:
		return usagef("--group and --last each say where to start: choose one")
	case q.Group != "" && !q.Peek && q.Range != records.AnyRange:
		return usagef("a group assigns the ranges to its members: name only the topic, or add --no-commit")
	case f.commitUnmatched && !f.commits():
		return usagef("--commit-unmatched needs --group, and neither --no-commit nor --queue")
	case searches && f.commits() && !f.commitUnmatched:
		return usagef("a search would move group %q past the records that don't match: add --no-commit to leave the "+
			"group where it is, or --commit-unmatched to move it", q.Group)
	}
	return nil
}
