//go:build !old

package main

import "github.com/twmb/franz-go/pkg/kgo"

// newProtocol returns the option for KIP-848.
func newProtocol() (kgo.Opt, error) { return kgo.ServerSideBalancer(), nil }
