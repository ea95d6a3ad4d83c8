package main

import (
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

func TestDocs_CommandsExist(t *testing.T) { doctest.CheckCommands(t, rootCommand) }
