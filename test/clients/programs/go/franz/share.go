//go:build !old

package main

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/clients/programs/go/program"
)

func (c client) Share(ctx context.Context, cmd program.Command, out *program.Out) error {
	var mu sync.Mutex
	stored := map[int32]bool{} // by range: every answer since the last poll was a success
	cl, err := c.open(kgo.ConsumeTopics(cmd.Topic), kgo.ShareGroup(cmd.Group),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			mu.Lock()
			defer mu.Unlock()
			for _, r := range results {
				before, answered := stored[r.Partition]
				if stored[r.Partition] = r.Err == nil && (before || !answered); r.Err != nil {
					out.Warn("acknowledge: %v", r.Err)
				}
			}
		}))
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		fetches.EachError(func(_ string, index int32, err error) { out.Warn("range %d: %v", index, err) })
		var got, accepted []program.Record
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, program.Read(r.Partition, r.Offset, r.Value)) })
		if slices.ContainsFunc(got, func(r program.Record) bool { return r[2] == cmd.CrashAt }) {
			time.Sleep(200 * time.Millisecond)
			os.Exit(1)
		}
		out.Records(got...)
		time.Sleep(time.Duration(cmd.PollMillis) * time.Millisecond)
		fetches.EachRecord(func(r *kgo.Record) {
			if releases(cmd, string(r.Value)) {
				r.Ack(kgo.AckRelease)
			}
		})
		if cl.MarkAcks(kgo.AckAccept); cl.FlushAcks(ctx) != nil {
			return nil
		}
		mu.Lock()
		for _, r := range got {
			if stored[r[0].(int32)] && !releases(cmd, r[2].(string)) {
				accepted = append(accepted, r)
			}
		}
		clear(stored)
		mu.Unlock()
		out.Accepted(accepted...)
	}
}

func releases(cmd program.Command, value string) bool {
	digits, _, _ := strings.Cut(value, "-")
	id, err := strconv.Atoi(digits)
	return err == nil && slices.Contains(cmd.Releases, id)
}
