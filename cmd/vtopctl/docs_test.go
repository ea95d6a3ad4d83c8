package main

import (
	"testing"

	"github.com/vtop-log/vtop/internal/doctest"
)

func TestDocs_CommandsExist(t *testing.T) { doctest.CheckCommands(t, rootCommand) }
