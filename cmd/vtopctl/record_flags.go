package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

// This file reads the flags that topic produce and topic consume share.

// headerArg reads the value of --header.
func headerArg(cmd *cobra.Command, text string) (records.Header, error) {
	h, warning, err := records.ParseHeader(text)
	if warning != "" {
		warnf(cmd, "--header %s; for another meaning, write one --header NAME=VALUE for each header", warning)
	}
	return h, err
}

// checkSwallowedFlags finds a flag that has become the value of another, as in --key $k --tombstone with an empty
// variable. Only a record's value and the text of a search are likely to be meant that way.
func checkSwallowedFlags(cmd *cobra.Command, args []string) error {
	lookup := func(arg string) *pflag.Flag {
		if name, long := strings.CutPrefix(arg, "--"); long {
			return cmd.Flags().Lookup(name)
		} else if len(arg) == 2 && arg[0] == '-' {
			return cmd.Flags().ShorthandLookup(arg[1:])
		}
		return nil
	}
	for i := 1; i < len(args); i++ {
		f := lookup(args[i-1])
		if f == nil || f.NoOptDefVal != "" {
			continue
		}
		if name, _, _ := strings.Cut(args[i], "="); lookup(name) != nil {
			text := fmt.Sprintf("the value of --%s is the flag %s: is a variable empty? If you mean it, write --%[1]s=%[2]s",
				f.Name, args[i])
			if !slices.Contains([]string{"value", "grep", "regex"}, f.Name) {
				return usagef("%s", text)
			}
			warnf(cmd, "%s", text)
		}
		i++
	}
	return nil
}

// separatorFlag reads the escapes \t, \n, \r, \0, \\ and \xFF, which are hard to type in a shell. It returns nil if the
// flag is not set.
func separatorFlag(cmd *cobra.Command, flag, text string) (out []byte, _ error) {
	if !cmd.Flags().Changed(flag) {
		return nil, nil
	}
	out = []byte{}
	for rest := text; rest != ""; {
		switch {
		case strings.HasPrefix(rest, `\0`) && (len(rest) == 2 || rest[2] < '0' || rest[2] > '7'):
			out, rest = append(out, 0), rest[2:]
		case rest[0] == '\\' && len(rest) > 1:
			c, _, tail, err := strconv.UnquoteChar(rest, 0)
			if err != nil || c > 0xFF {
				return nil, usagef(`--%s %s: want text with the escapes \t, \n, \r, \0, \\ or \xFF`, flag, text)
			}
			out, rest = append(out, byte(c)), tail
		default:
			out, rest = append(out, rest[0]), rest[1:]
		}
	}
	if len(out) == 0 && cmd.Name() == "produce" {
		return nil, usagef("--%s is empty", flag)
	}
	return out, nil
}
