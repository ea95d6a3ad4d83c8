package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/storage/layout"
)

const exportHelp = `Print the records of segment files as JSON lines, which 'vtopctl topic produce' reads. It needs no node.

Use it for records that a node has set aside. The field topic has the topic's id. Leave the files of a killed node in
their data directory, because their latest records are read from its write journal. If records that the node had
synced are missing, the command prints the others and exits with 3.

The command stops at the first damaged batch, after the records before it. With --skip-damage, it continues with the
next intact batch of the file, names the offsets that it has skipped, and exits with 3.

A record of an aborted transaction has "transaction":"aborted". It has "transaction":"unknown" if the files don't have
the end of its transaction, or are pipes: pass the following segments of the range too, in order. 'topic produce'
refuses both kinds, and --committed leaves them out.`

func segmentExportCommand() *cobra.Command {
	var e export
	cmd := &cobra.Command{
		Use:     "export FILE...",
		Short:   "Print the records of segment files as JSON lines",
		Long:    exportHelp,
		Example: "  vtopctl segment export FILE > lost.jsonl    # FILE is in the hint of 'vtopctl status'",
		Args:    cobra.MinimumNArgs(1),
		RunE:    abandonable(e.run),
	}
	cmd.Flags().BoolVar(&e.onlyCommitted, "committed", false,
		"leave out the records of transactions that are not known to be committed")
	cmd.Flags().Int64Var(&e.from, "from", 0, "leave out the records below this offset")
	cmd.Flags().BoolVar(&e.source.skipDamage, "skip-damage", false, "also print the records after a damaged batch")
	return cmd
}

// export is one run of the command.
type export struct {
	files  segmentView
	source batchSource
	overlap
	out  *bufio.Writer
	from int64
	// skipped describes the damaged parts of the files.
	skipped       []error
	onlyCommitted bool
	outcomes      map[batchPlace]records.Outcome
	// aborted and unknown count records.
	aborted, unknown int64
}

func (e *export) run(cmd *cobra.Command, paths []string) (err error) {
	e.files = segmentFiles(cmd)
	files := identifyFiles(e.files, paths)
	e.source.files = e.files
	e.overlap = findOverlap(e.source, files)
	e.out, e.outcomes = bufio.NewWriter(cmd.OutOrStdout()), findOutcomes(e.source, files, e.repeated)
	for i := 0; i < len(paths) && err == nil; i++ {
		err = e.segment(i, &files[i])
	}
	if e.aborted+e.unknown > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: %s of aborted transactions, and %s whose transaction has no known end\n",
			display.Counted(e.aborted, "record"), display.Counted(e.unknown, "record"))
	}
	if e.conflicts > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the files have different records at %s or more, and all are printed; "+
			"a later leader has replaced some of them\n", display.Counted(e.conflicts, "offset"))
	}
	if err == nil {
		missing, repeating := checkSpans(files)
		for _, path := range repeating {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: offsets of %s may be printed more than once\n", path)
		}
		err = errors.Join(append(e.skipped, missing...)...)
	}
	return errors.Join(err, e.out.Flush())
}

// isRegular is false for a pipe, which can be read only once.
func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// batchPlace is the number of a file among the arguments, and a byte in it.
type batchPlace struct{ file, at int }

// findOutcomes returns the outcome of each transactional batch whose marker is in the files. A marker counts only if
// no offset between the two is missing, because it may otherwise end a later transaction. The export reports errors.
func findOutcomes(source batchSource, files []exportFile, repeated map[batchPlace]bool) map[batchPlace]records.Outcome {
	outcomes := map[batchPlace]records.Outcome{}
	openIn, next := map[string]map[int64][]batchPlace{}, map[string]vtop.Offset{} // by range
	for i, f := range files {
		if !isRegular(f.path) {
			continue
		}
		if openIn[f.rng] == nil {
			openIn[f.rng] = map[int64][]batchPlace{}
		}
		open := openIn[f.rng]
		_, _ = source.each(f.path, func(b batch.Batch, at int) error {
			if repeated[batchPlace{i, at}] {
				return nil
			}
			if b.BaseOffset() != next[f.rng] {
				clear(open)
			}
			next[f.rng] = b.LastOffset() + 1
			switch producer := b.ProducerID(); {
			case b.IsControl():
				outcome := records.Aborted
				if b.Marker().Commit {
					outcome = records.Committed
				}
				for _, place := range open[producer] {
					outcomes[place] = outcome
				}
				delete(open, producer)
			case b.IsTransactional():
				open[producer] = append(open[producer], batchPlace{i, at})
			}
			return nil
		})
	}
	return outcomes
}

func (e *export) segment(file int, f *exportFile) error {
	path := f.path
	var line []byte
	var decoder records.Decoder
	topic, index := rangeOfFile(path)
	f.first, _ = layout.ParseFileName(filepath.Base(path), layout.Log) // for an empty file
	f.end = f.first
	skipped, err := e.source.each(path, func(b batch.Batch, at int) error {
		if at == 0 {
			f.first = b.BaseOffset()
		}
		if f.end = b.LastOffset() + 1; e.repeated[batchPlace{file, at}] {
			return nil
		}
		outcome := records.Committed
		if b.IsTransactional() {
			outcome = cmp.Or(e.outcomes[batchPlace{file, at}], records.Unknown)
		}
		err := decoder.Each(topic, index, b, func(r *records.Record) error {
			if r.Offset < e.from {
				return nil
			}
			switch outcome {
			case records.Aborted:
				e.aborted++
			case records.Unknown:
				e.unknown++
			}
			switch {
			case outcome == records.Committed:
				line = records.AppendJSON(line[:0], r)
			case e.onlyCommitted:
				return nil
			default:
				line = records.AppendUncommittedJSON(line[:0], r, outcome)
			}
			line = append(line, '\n')
			_, err := e.out.Write(line)
			return err
		})
		if records.Malformed(err) {
			return invalidBatch(path, at, err)
		}
		return err
	})
	f.durable, e.skipped = e.files.Durable(path), append(e.skipped, skipped...)
	return err
}

const unknownTopic = "unknown"

// rangeInPath matches the topic id and the range, in the name of a file or of its directory.
var rangeInPath = regexp.MustCompile(`([0-9a-f-]{36})-(\d+)(\.log|(\.\d+)?/[^/]+)$`)

// rangeOfFile returns the topic id and the index of the range that a file belongs to, if its path says.
func rangeOfFile(path string) (topic string, index int32) {
	path, _ = filepath.Abs(path)
	m := rangeInPath.FindStringSubmatch(path)
	if m == nil {
		return unknownTopic, 0
	}
	n, _ := strconv.ParseInt(m[2], 10, 32)
	return m[1], int32(n)
}
