package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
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
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

const exportHelp = `Print the records of segment files as JSON lines, which 'vtopctl topic produce' reads. It needs no node.

Use it for records that a node has set aside. The field topic has the topic's id. The command stops at the first
damaged batch, after the records before it. Leave the files of a killed node in their data directory, because their
latest records are read from its write journal. If records that the node had synced are missing, the command prints
the others and exits with 3.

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
		RunE:    e.run,
	}
	cmd.Flags().BoolVar(&e.onlyCommitted, "committed", false,
		"leave out the records of transactions that are not known to be committed")
	return cmd
}

// export is one run of the command.
type export struct {
	files segmentView
	overlap
	out           *bufio.Writer
	onlyCommitted bool
	outcomes      map[batchPlace]records.Outcome
	// aborted and unknown count records.
	aborted, unknown int64
}

func (e *export) run(cmd *cobra.Command, paths []string) (err error) {
	e.files = segmentFiles(cmd)
	files := identifyFiles(e.files, paths)
	e.overlap = findOverlap(e.files, files)
	e.out, e.outcomes = bufio.NewWriter(cmd.OutOrStdout()), findOutcomes(e.files, files, e.repeated)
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
		err = errors.Join(missing...)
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
func findOutcomes(view vfs.FS, files []exportFile, repeated map[batchPlace]bool) map[batchPlace]records.Outcome {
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
		_ = eachBatch(view, f.path, func(b batch.Batch, at int) error {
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

// eachBatch visits the batches of a file, with the byte at which each begins.
func eachBatch(files vfs.FS, path string, visit func(b batch.Batch, at int) error) error {
	file, err := openSegment(files, path)
	if err != nil {
		return usagef("%w", err)
	}
	defer file.Close()
	for in, at := bufio.NewReader(file), 0; ; {
		b, err := readBatch(in)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return invalidBatch(path, at, err)
		}
		if err := visit(b, at); err != nil {
			return err
		}
		at += len(b)
	}
}

// openSegment opens a segment file or a pipe.
func openSegment(files vfs.FS, path string) (io.ReadCloser, error) {
	if !isRegular(path) {
		return os.Open(path)
	}
	file, size, err := vfs.OpenSized(files, path)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(file, 0, size), file}, nil
}

func invalidBatch(path string, at int, err error) error {
	return fmt.Errorf("%s: no valid batch at byte %d: %w", path, at, err)
}

func (e *export) segment(file int, f *exportFile) error {
	path := f.path
	var line []byte
	var decoder records.Decoder
	topic, index := rangeOfFile(path)
	f.first, _ = layout.ParseFileName(filepath.Base(path), layout.Log) // for an empty file
	f.end = f.first
	err := eachBatch(e.files, path, func(b batch.Batch, at int) error {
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
	f.durable = e.files.Durable(path)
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

// readBatch returns the next batch. It returns io.EOF at the end, and at the zeros after the last batch of a tail.
func readBatch(in *bufio.Reader) (batch.Batch, error) {
	head, err := in.Peek(batch.HeaderSize)
	if len(head) == 0 || string(head) == string(make([]byte, len(head))) {
		return nil, io.EOF
	} else if err != nil {
		return nil, io.ErrUnexpectedEOF
	}
	size, err := batch.PeekSize(head)
	if err != nil {
		return nil, err
	} else if size > manifest.MaxBatch {
		return nil, fmt.Errorf("a size of %d bytes, at most %d", size, manifest.MaxBatch)
	}
	b := make(batch.Batch, size)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, io.ErrUnexpectedEOF
	}
	return b, b.CheckStored()
}
