package main

import (
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/cli/clitest"
)

func TestFlags_AllReportARepeat(t *testing.T) { clitest.CheckRepeats(t, rootCommand) }
