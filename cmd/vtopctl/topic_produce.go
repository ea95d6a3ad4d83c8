package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/input"
)

const produceHelp = `Writes records to a topic, from standard input or files. Each record is written once, with acks=all.

Each line is the value of one record, also if it is JSON. The output of topic consume -o json, rpk or kcat -J is read as
records with keys and headers. For your own objects, such as {"key":"k","value":"v"}, add --format json.

The key chooses the range, as in Kafka's Java client. Records without a key go to range 0, so they keep their order.

Exit codes: 0 all records are written, 1 failed or topic not found, 2 usage error, invalid input or no response,
3 refused by a login or an ACL, or because the key is in another range, 130 interrupted.`

var codecs = map[string]batch.Codec{"none": batch.CodecNone, "gzip": batch.CodecGzip, "snappy": batch.CodecSnappy,
	"lz4": batch.CodecLZ4, "zstd": batch.CodecZstd}

type produceFlags struct {
	login                       kafkaLogin
	encode                      encodeFlags
	in                          records.Input
	target                      records.Target
	lines, key, value, chooser  string
	separator, delimiter, codec string
	files, headers              []string
	// single says that the flags describe one record, so no input is read.
	single bool
}

func topicProduceCommand(o *options) *cobra.Command {
	f := &produceFlags{in: records.Input{Format: records.Auto}, codec: "none"}
	cmd := &cobra.Command{
		Use: "produce TOPIC[/N]", Short: "Write records from standard input or a file, as bytes or with a schema",
		Long: produceHelp,
		Example: `  vtopctl topic produce greetings --create --value hello
  seq 1000 | vtopctl topic produce numbers --create
  vtopctl topic produce orders --key order-17 --header source=manual --value '{"total": 5}'
  vtopctl topic produce prices --key-separator = --file prices.txt
  vtopctl topic produce prices --key apples --tombstone`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(o, cmd, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.files, "file", "f", nil, "read this `file` instead of standard input (-); may be repeated")
	flags.StringVar(&f.lines, "lines", "", "write only this `list` of lines, such as 11- or 3,5-9, or that in @FILE")
	flags.StringVar(&f.value, "value", "", "write one record with this value, and read no input")
	addChoice(cmd, &f.in.Format, "format", "", "format of the input", "auto", "text", "json", "raw")
	flags.StringVarP(&f.key, "key", "k", "", "key of the records that have none")
	flags.StringVarP(&f.separator, "key-separator", "K", "", `split each line into key and value at this text, such as \t`)
	flags.StringVarP(&f.delimiter, "delimiter", "D", "", `end each record at this text instead of a line end, such as \0`)
	flags.StringArrayVarP(&f.headers, "header", "H", nil, "add a header NAME=VALUE to each record; may be repeated")
	flags.BoolVarP(&f.in.Tombstones, "tombstone", "Z", false,
		"write empty values as tombstones, which delete their keys; with --key and no input, write one")
	addByteFlags(cmd, "key", "value", "header")
	addRangeFlag(cmd, "write all records to this range")
	flags.StringVar(&f.chooser, "partitioner", "",
		"choose the range of a key as this `client` does: java, librdkafka (also kcat) or sarama")
	completeWords(cmd, "partitioner", "java", "librdkafka", "sarama")
	flags.BoolVar(&f.in.KeepRanges, "keep-ranges", false,
		"write records that topic consume printed to the ranges with the same numbers")
	flags.BoolVar(&f.target.Create, "create", false, "create the topic with the cluster's defaults if it does not exist")
	addChoice(cmd, &f.codec, "compression", "z", "compression", "none", "gzip", "snappy", "lz4", "zstd")
	txn := &f.target.Transaction
	flags.StringVar(&txn.ID, "transactional-id", "", "write all records in one transaction with this `id`")
	flags.DurationVar(&txn.Timeout, "transaction-timeout", time.Minute,
		"time after which the cluster aborts the transaction")
	flags.BoolVar(&txn.Abort, "abort", false, "abort the transaction instead of committing it, to test readers")
	f.encode.bind(cmd)
	f.login.bind(cmd)
	return cmd
}

func (f *produceFlags) run(o *options, cmd *cobra.Command, arg string) (err error) {
	if err := checkSwallowedFlags(cmd, os.Args); err != nil {
		return err
	}
	if f.target.Topic, f.target.Range, err = topicAndRange(cmd, arg); err != nil {
		return err
	}
	if err := f.parse(cmd); err != nil {
		return err
	}
	if err := f.encode.apply(cmd, &f.in); err != nil {
		return err
	}
	files, err := f.open(cmd)
	if err != nil {
		return err
	}
	cluster, err := f.login.cluster(o, cmd)
	if err != nil {
		return err
	}
	if f.encode.knowsRegistry(cmd) {
		f.in.Warnings = recordview.SampleFramings(cmd.Context(), cluster, f.target.Topic, f.in.EncodeKey != nil).Warnings
	}
	meter := newMeter(cmd.ErrOrStderr(), func(p records.Progress) string {
		return display.Counted(p.Matched, "record") + " written"
	})
	observer := meter.observer()
	f.in.Note = observer.Note
	typed := terminal(files[0].Reader)
	if typed || !meter.terminal && len(f.files) == 0 { // a pipe may never end
		observer.Progress = nil
	}
	if typed {
		fmt.Fprintln(cmd.ErrOrStderr(), "Type one record on each line, and Ctrl-D to end.")
	}
	ctx := cmd.Context()
	if !signal.Ignored(syscall.SIGHUP) { // a lost terminal ends the import with its report, except under nohup
		var stop func()
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	result, err := records.Produce(ctx, cluster, f.target, f.in.OpenAll(files), observer)
	meter.clear()
	if result.Topic == "" && errors.Is(err, records.ErrNotFound) && f.target.Range == records.AnyRange {
		return exitf(exitFailed, "%w: add --create to create it, or see vtopctl topic list", err)
	}
	if result.Topic != "" {
		if printErr := o.print(cmd, result, func(w io.Writer) { drawProduced(w, result) }); err == nil {
			err = printErr
		}
	}
	if result.Lines != nil && !typed && !f.single && !errors.Is(err, records.ErrDeleted) {
		return fmt.Errorf("%w\n%s", f.login.failure(err), resumeAdvice(result.Lines, f.in.Unit()))
	}
	return f.login.failure(err)
}

// parse checks the flags, and completes the description of the input.
func (f *produceFlags) parse(cmd *cobra.Command) (err error) {
	flags := cmd.Flags()
	f.target.Compression = codecs[f.codec]
	if err := cmp.Or(f.parseRecord(cmd), f.parsePartitioner(cmd)); err != nil {
		return err
	}
	if f.in.KeySeparator, err = separatorFlag(cmd, "key-separator", f.separator); err != nil {
		return err
	}
	if f.in.Delimiter, err = separatorFlag(cmd, "delimiter", f.delimiter); err != nil {
		return err
	}
	if flags.Changed("lines") {
		if f.in.Lines, err = linesArg(f.lines); err != nil {
			return err
		}
	}
	splits, one := f.separator+f.delimiter != "", f.single
	switch {
	case one && (splits || flags.Changed("file") || flags.Changed("format")):
		return usagef("--value is one record: it can't be combined with --file, --format, --key-separator or --delimiter")
	case one && f.in.Lines != nil:
		return usagef("--value is one record: it can't be combined with --lines")
	case splits && (f.in.Format == records.JSON || f.in.Format == records.Raw):
		return usagef("--key-separator and --delimiter are for --format text, not %s", f.in.Format)
	case f.in.Key != nil && f.separator != "":
		return usagef("--key and --key-separator both set the key: choose one")
	case f.in.Tombstones && f.in.Key == nil && f.separator == "" && f.in.Format != records.JSON:
		return usagef("a tombstone deletes a key: add --key KEY or --key-separator")
	case f.in.Tombstones && f.value != "":
		return usagef("a tombstone has no value: remove --value or --tombstone")
	case f.in.KeepRanges && f.target.Range != records.AnyRange:
		return usagef("--keep-ranges and a range both choose the range: choose one")
	}
	return f.checkTransaction(cmd)
}

// parseRecord reads the key, the value and the headers.
func (f *produceFlags) parseRecord(cmd *cobra.Command) (err error) {
	if f.in.Key, err = encodedFlag(cmd, "key"); err != nil {
		return err
	} else if cmd.Flags().Changed("key") {
		f.in.Key, f.in.OtherKey = []byte(f.key), byteform.Guess(f.key)
		if _, err := byteform.Hex.Decode(f.key); err != nil && byteform.SaysHex(f.key) {
			return usagef("--key is not complete as bytes: %w; for that text itself, use --key-escaped", err)
		}
	}
	warnOfShownBytes(cmd, "value", f.value)
	value, err := encodedFlag(cmd, "value")
	if err != nil {
		return err
	} else if f.single = value != nil || cmd.Flags().Changed("value"); value != nil {
		f.value = string(value)
	}
	for _, text := range f.headers {
		h, err := headerArg(cmd, text)
		if err != nil {
			return err
		} else if h.Value == nil {
			return usagef("--header %q: want NAME=VALUE", text)
		}
		warnOfShownBytes(cmd, "header", string(h.Value))
		f.in.Headers = append(f.in.Headers, h)
	}
	encoded, err := encodedHeaders(cmd)
	f.in.Headers = append(f.in.Headers, encoded...)
	return err
}

func (f *produceFlags) parsePartitioner(cmd *cobra.Command) (err error) {
	if !cmd.Flags().Changed("partitioner") {
		return nil
	} else if f.in.KeepRanges || f.target.Range != records.AnyRange {
		return usagef("--partitioner has no effect with a range or --keep-ranges: choose one")
	} else if f.target.Partitioner, err = partitioner.Parse(f.chooser); err != nil {
		return usagef("--partitioner %w", err)
	}
	return nil
}

func (f *produceFlags) checkTransaction(cmd *cobra.Command) error {
	switch t, given := f.target.Transaction, cmd.Flags().Changed; {
	case t.ID == "" && given("transactional-id"):
		return usagef("--transactional-id is empty")
	case t.ID == "" && (t.Abort || given("transaction-timeout")):
		return usagef("--abort and --transaction-timeout need --transactional-id")
	case t.Timeout < time.Second || t.Timeout.Milliseconds() > math.MaxInt32:
		return usagef("--transaction-timeout %s: want 1s or more, up to the nodes' --transaction-max-timeout", t.Timeout)
	}
	return nil
}

// open opens all files before anything is written. They stay open until the process ends, because a read may block.
func (f *produceFlags) open(cmd *cobra.Command) (files []records.File, err error) {
	if !f.single {
		if f.single, err = f.oneTombstone(cmd); err != nil {
			return nil, err
		}
	}
	if f.single {
		f.in.Format = records.Raw
		return []records.File{{Reader: strings.NewReader(f.value)}}, nil
	}
	stdin := records.File{Name: "standard input", Reader: cmd.InOrStdin()}
	for i, name := range f.files {
		if slices.Contains(f.files[:i], name) {
			warnf(cmd, "--file %q is repeated, and is read once", name)
			continue
		}
		if name == "" {
			return nil, usagef("--file is empty: is a variable empty? For standard input, write --file -")
		} else if name == "-" {
			files = append(files, stdin)
			continue
		}
		file, err := os.Open(input.Path(name))
		if err != nil {
			return nil, usagef("--file: %w", err)
		}
		files = append(files, records.File{Name: name, Reader: file})
	}
	if len(files) == 0 {
		files = append(files, stdin)
	}
	return files, nil
}

// oneTombstone reports whether --key and --tombstone stand for one record. They do if nothing provides an input. A pipe
// or a file may have the values of the key, or belong to a loop around this command, so it needs a flag.
func (f *produceFlags) oneTombstone(cmd *cobra.Command) (bool, error) {
	if !f.in.Tombstones || f.in.Key == nil || slices.ContainsFunc([]string{"file", "format", "delimiter", "lines"},
		cmd.Flags().Changed) {
		return false, nil
	} else if in, err := os.Stdin.Stat(); err != nil || in.Mode()&fs.ModeCharDevice != 0 { // a terminal, or /dev/null
		return true, nil
	}
	return false, usagef("standard input may have values for the key: add --value '' to delete the key without reading " +
		"it, or --file - to write each line, and an empty one as a tombstone")
}

func drawProduced(w io.Writer, p records.Produced) {
	fmt.Fprintf(w, "wrote %s to ", display.Counted(p.Records, "record"))
	switch {
	case len(p.Ranges) == 0:
		fmt.Fprintln(w, p.Topic)
	case len(p.Ranges) > 1:
		fmt.Fprintf(w, "%d ranges of %s\n", len(p.Ranges), p.Topic)
	case p.Records == 1:
		fmt.Fprintf(w, "%s at offset %d\n", display.RangeName(p.Topic, p.Ranges[0].Range), p.Ranges[0].First)
	default:
		fmt.Fprintf(w, "%s at offsets %d to %d\n", display.RangeName(p.Topic, p.Ranges[0].Range), p.Ranges[0].First,
			p.Ranges[0].Last)
	}
	if p.Replaced > 0 {
		fmt.Fprintf(w, "left out, because the key has a newer one from another range: %s\n",
			display.Counted(p.Replaced, "record"))
	}
	switch p.Transaction {
	case records.Committed:
		fmt.Fprintln(w, "the transaction is committed")
	case records.Aborted:
		fmt.Fprintln(w, "the transaction is aborted: read_committed readers get none of these records")
	case records.Unknown:
		fmt.Fprintln(w, "the commit was not confirmed, so readers get all of these records or none: before you repeat "+
			"them, look for these offsets with vtopctl topic consume")
	}
	if p.Unconfirmed > 0 && p.Transaction == "" {
		fmt.Fprintf(w, "not confirmed, but possibly written: %s\n", display.Counted(p.Unconfirmed, "record"))
	}
}
