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
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

const exportHelp = `Print the records of segment files as JSON lines, which 'vtopctl topic produce' reads. It needs no node.

Use it for records that a node has set aside. The field topic has the topic's id. The command stops at the first
damaged batch, after the records before it. Leave the files of a killed node in their data directory, because their
latest records are read from its write journal.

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
		RunE: func(cmd *cobra.Command, paths []string) error {
			e.files = segmentFiles(cmd)
			e.out, e.outcomes = bufio.NewWriter(cmd.OutOrStdout()), findOutcomes(e.files, paths)
			var err error
			for i := 0; i < len(paths) && err == nil; i++ {
				err = e.segment(i, paths[i])
			}
			if e.aborted+e.unknown > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "note: %s of aborted transactions, and %s whose transaction has no known end\n",
					display.Counted(e.aborted, "record"), display.Counted(e.unknown, "record"))
			}
			return errors.Join(err, e.out.Flush())
		},
	}
	cmd.Flags().BoolVar(&e.onlyCommitted, "committed", false,
		"leave out the records of transactions that are not known to be committed")
	return cmd
}

// export is one run of the command.
type export struct {
	files         vfs.FS
	out           *bufio.Writer
	onlyCommitted bool
	outcomes      map[batchPlace]records.Outcome
	// aborted and unknown count records.
	aborted, unknown int64
}

// batchPlace is the number of a file among the arguments, and a byte in it.
type batchPlace struct{ file, at int }

// findOutcomes returns the outcome of each transactional batch whose marker is in the files. A marker counts only if
// no offset between the two is missing, because it may otherwise end a later transaction. The export reports errors.
func findOutcomes(files vfs.FS, paths []string) map[batchPlace]records.Outcome {
	outcomes, open := map[batchPlace]records.Outcome{}, map[int64][]batchPlace{}
	var next vtop.Offset
	var previous string
	for i, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
			continue
		}
		if name := display.RangeName(rangeOfFile(path)); name != previous {
			previous = name
			clear(open)
		}
		_ = eachBatch(files, path, func(b batch.Batch, at int) error {
			if b.BaseOffset() != next {
				clear(open)
			}
			next = b.LastOffset() + 1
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
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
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

func (e *export) segment(file int, path string) error {
	var line []byte
	var decoder records.Decoder
	topic, index := rangeOfFile(path)
	return eachBatch(e.files, path, func(b batch.Batch, at int) error {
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
}

// rangeInPath matches the topic id and the range, in the name of a file or of its directory.
var rangeInPath = regexp.MustCompile(`([0-9a-f-]{36})-(\d+)(\.log|(\.\d+)?/[^/]+)$`)

// rangeOfFile returns the topic id and the index of the range that a file belongs to, if its path says.
func rangeOfFile(path string) (topic string, index int32) {
	path, _ = filepath.Abs(path)
	m := rangeInPath.FindStringSubmatch(path)
	if m == nil {
		return "unknown", 0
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
	return b, b.CheckUncompacted()
}
