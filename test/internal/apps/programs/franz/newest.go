//go:build !old

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

func newProtocol() kgo.Opt { return kgo.ServerSideBalancer() }

func shareGroup(name string) []kgo.Opt {
	return []kgo.Opt{kgo.ShareGroup(name), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
		for _, r := range results {
			if r.Err != nil {
				note("warning", now(), r.Partition, fmt.Errorf("acknowledge: %w", r.Err))
			}
		}
	})}
}
