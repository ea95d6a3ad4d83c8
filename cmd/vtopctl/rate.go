package main

import (
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
)

// byteRate is a flag in bytes a second: 50MB/s, 50MiB/s, 1.5GB/s, or a plain number. MB is a million, MiB is 1024 ×
// 1024.
type byteRate int64

// String implements pflag.Value.
func (r *byteRate) String() string {
	if *r == 0 {
		return ""
	}
	return input.FormatSize(int64(*r)) + "/s"
}

// Type implements pflag.Value.
func (r *byteRate) Type() string { return "rate" }

// Set implements pflag.Value.
func (r *byteRate) Set(text string) error {
	v, err := input.Rate(text)
	if err != nil {
		return usagef("invalid %w", err)
	}
	if v == 0 {
		return usagef("rate %q is zero: omit the flag to use the default budget, which adapts to client load", text)
	}
	if v < minRate {
		return usagef("rate %q is too low: want %s/s or more", text, display.Size(minRate))
	}
	*r = byteRate(v)
	return nil
}

// minRate copies one chunk of a segment in about 15 seconds.
const minRate = 64 << 10

func rateText(perSecond int64) string {
	if perSecond <= 0 {
		return "the default budget"
	}
	return display.Size(perSecond) + "/s"
}
