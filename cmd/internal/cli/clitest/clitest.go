// Package clitest has the checks that the command lines of both vtopd and vtopctl must pass.
package clitest

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
)

// samples has two values of each type. Keywords come from the help.
var samples = []string{"1", "2", "false", "1h", "2h", "10MB", "20MB", "10.0.0.1", "10.0.0.2", "@1", "@2"}

var word = regexp.MustCompile(`[\w-]+`)

// CheckRepeats repeats every flag of every command below the one at path. Only a different value may be reported.
func CheckRepeats(t *testing.T, newRoot func() *cobra.Command, path ...string) {
	parse := func(args ...string) *cobra.Command {
		cmd, _, err := newRoot().Find(path)
		if err == nil {
			cmd.SetOut(io.Discard)
			err = cmd.ParseFlags(args)
		}
		if err != nil {
			t.Fatalf("%s %s: %v", path, args, err)
		}
		return cmd
	}
	cmd := parse()
	candidates := slices.Concat(samples, word.FindAllString(cmd.Flags().FlagUsages(), -1))
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, list := f.Value.(pflag.SliceValue); list {
			return
		}
		a, b := twoValues(t, f, candidates)
		long, short := "--"+f.Name+"=", "--"+f.Name+"="
		if f.Shorthand != "" {
			short = "-" + f.Shorthand + "="
		}
		want := cli.Repeat{Flag: f.Name, UsedFlag: f.Name, Ignored: a, Used: b}
		if f.Name == "gossip-key" {
			want.Ignored, want.Used = "(hidden)", "(hidden)"
		}
		if got := cli.Repeats(parse(long+b, short+a, long+b).Flags()); !slices.Equal(got, []cli.Repeat{want}) {
			t.Errorf("%s: got %v, want %v", cmd.CommandPath(), got, want)
		}
	})
	for _, sub := range cmd.Commands() {
		CheckRepeats(t, newRoot, append(slices.Clip(path), sub.Name())...)
	}
}

func twoValues(t *testing.T, f *pflag.Flag, candidates []string) (a, b string) {
	for _, text := range candidates {
		switch {
		case f.Value.Set(text) != nil:
		case a == "":
			a = text
		case !strings.EqualFold(a, text):
			return a, text
		}
	}
	t.Fatalf("--%s does not accept two of the samples: add some", f.Name)
	return "", ""
}
