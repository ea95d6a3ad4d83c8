package main

import (
	"bufio"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// confirmByName asks the operator to type the name of a topic or range before its records are destroyed.
func confirmByName(cmd *cobra.Command, name string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "Type %s to continue: ", name)
	answer := make(chan string, 1)
	go func() { // a read from a terminal can't be cancelled: after Ctrl-C, it ends with the process
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // an incomplete line won't match the name
		answer <- strings.TrimSpace(line)
	}()
	select {
	case <-cmd.Context().Done():
		return exitf(exitInterrupted, "interrupted: nothing was changed")
	case got := <-answer:
		if got != name {
			return usagef("%q is not %s: nothing was changed", got, name)
		}
		return nil
	}
}
