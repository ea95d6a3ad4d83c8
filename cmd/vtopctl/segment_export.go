package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/records"
	"github.com/vtop-log/vtop/storage/manifest"
)

func segmentExportCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "export FILE...",
		Short: "Print the records of segment files as JSON lines",
		Long: `Print the records of segment files as JSON lines, which 'vtopctl topic produce' reads. It needs no node.

Use it for records that a node has set aside. The field topic has the topic's id. The command stops at the first
damaged batch, after the records before it.`,
		Example: "  vtopctl segment export FILE > lost.jsonl    # FILE is in the hint of 'vtopctl status'",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, paths []string) error {
			out := bufio.NewWriter(cmd.OutOrStdout())
			for _, path := range paths {
				if err := exportSegment(out, path); err != nil {
					return errors.Join(err, out.Flush())
				}
			}
			return out.Flush()
		},
	}
}

func exportSegment(out io.Writer, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return usagef("%w", err)
	}
	defer file.Close()
	var line []byte
	topic, index := rangeOfFile(path)
	for in, at := bufio.NewReader(file), 0; ; {
		b, err := readBatch(in)
		if errors.Is(err, io.EOF) {
			return nil
		}
		var read kgo.FetchPartition
		if err == nil {
			read, _ = kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{},
				&kmsg.FetchResponseTopicPartition{RecordBatches: b}, kgo.DefaultDecompressor(), nil)
			err = read.Err
		}
		if err != nil {
			return fmt.Errorf("%s: no valid batch at byte %d: %w", path, at, err)
		}
		for _, r := range read.Records {
			r.Topic, r.Partition = topic, index
			line = append(records.AppendJSON(line[:0], r), '\n')
			if _, err := out.Write(line); err != nil {
				return err
			}
		}
		at += len(b)
	}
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
