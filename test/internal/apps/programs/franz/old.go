//go:build old

package main

import "github.com/twmb/franz-go/pkg/kgo"

func newProtocol() kgo.Opt { panic("this release has only the classic group protocol") }

func shareGroup(string) []kgo.Opt { panic("this release has no share groups") }
