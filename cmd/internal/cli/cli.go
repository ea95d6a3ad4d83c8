// Package cli contains the parts of the command line that vtopd and vtopctl share: the version, suggestions for
// typos, and the detection of repeated flags.
package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// maxTypos is the largest edit distance at which a name is suggested.
const maxTypos = 2

// maxName is more than the length of any known name. The time for a suggestion grows with the length of the word.
const maxName = 100

// MaxMistakes is how many mistakes of one file or environment are reported.
const MaxMistakes = 10

// SimilarCommands returns the subcommands of cmd whose names are close to word.
func SimilarCommands(cmd *cobra.Command, word string) []string {
	if len(word) > maxName {
		return nil
	}
	cmd.SuggestionsMinimumDistance = maxTypos
	return cmd.SuggestionsFor(word)
}

// UnknownCommand returns the error for a word that is not a subcommand of cmd. It suggests the commands in
// also, and then the similar subcommands.
func UnknownCommand(cmd *cobra.Command, word string, also ...string) error {
	return fmt.Errorf("unknown command %q for %q; %s", word, cmd.CommandPath(),
		advice(append(also, SimilarCommands(cmd, word)...), "", cmd.CommandPath()))
}

// FlagError adds a suggestion to an error about an unknown flag. It returns other errors unchanged.
func FlagError(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	name := unknown.GetSpecifiedName()
	if word := unknown.GetSpecifiedShortnames(); word != "" { // a long flag with only one dash
		name, _, _ = strings.Cut(word, "=")
	}
	return fmt.Errorf("%w; %s", err, advice(similarFlags(cmd.Flags(), name), "--", cmd.CommandPath()))
}

// UnknownSetting returns the error for a name in a configuration file that is not one of the flags.
func UnknownSetting(flags *pflag.FlagSet, name string) error {
	return fmt.Errorf("unknown setting %.100q; %s", name, advice(similarFlags(flags, name), "", "vtopd"))
}

// similarFlags presents the flags to cobra as commands, because cobra makes suggestions only for commands.
func similarFlags(flags *pflag.FlagSet, name string) []string {
	names := new(cobra.Command)
	flags.VisitAll(func(f *pflag.Flag) {
		names.AddCommand(&cobra.Command{Use: f.Name, Hidden: f.Hidden, Run: func(*cobra.Command, []string) {}})
	})
	return SimilarCommands(names, name)
}

func advice(similar []string, prefix, command string) string {
	if len(similar) == 0 {
		return "see " + command + " --help"
	}
	return "did you mean " + prefix + strings.Join(similar, " or "+prefix) + "?"
}
