//go:build old

package main

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/clients/programs/go/program"
)

func newProtocol() (kgo.Opt, error) {
	return nil, program.Unsupported("this release speaks the classic protocol only")
}
