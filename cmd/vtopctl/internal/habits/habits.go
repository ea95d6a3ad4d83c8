// Package habits translates what people type from rpk, Kafka's tools and kubectl into commands of vtopctl.
//
// A form is translated only if it means the same here. Any other known form is refused with a hint that names our
// command or flag. A command line that vtopctl accepts by itself is never changed, only refused. The vocabulary is in
// commands.go and flags.go.
package habits

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Rewrite returns the arguments with vtopctl's own names for commands and flags. Its errors are usage errors.
func Rewrite(root *cobra.Command, args []string) ([]string, error) {
	if len(args) == 0 || strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return args, nil
	}
	if args[0] == "help" {
		return rewriteHelp(root, args), nil
	}
	r, err := resolve(root, args)
	if err != nil {
		return nil, err
	}
	line := parse(r)
	switch {
	case line.has("--help -h") && r.translated:
		return append(r.words(), "--help"), nil
	case line.has("--help -h"):
		return args, nil
	}
	rest, changed, err := line.translate()
	switch {
	case err != nil:
		return nil, err
	case !changed && !r.translated:
		return args, nil
	}
	return append(r.words(), rest...), nil
}

// rewriteHelp translates the command in "help [FLAG...] COMMAND". The name of a help topic is no command.
func rewriteHelp(root *cobra.Command, args []string) []string {
	n := 1
	for n < len(args) && strings.HasPrefix(args[n], "-") {
		n++
	}
	r, err := resolve(root, args[n:])
	if err != nil || !r.translated {
		return args
	}
	return slices.Concat(args[:n], r.words(), r.rest)
}

// AcceptFlagNames lets root and all commands below it take the flags of flagNames.
func AcceptFlagNames(root *cobra.Command) {
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if ours, ok := flagNames[name]; ok {
			name = ours
		}
		return pflag.NormalizedName(name)
	})
}

// Hint is the text of a refusal.
type Hint struct {
	// Command is the path of the command to which a flag in Text belongs, unless Text names another one.
	Command, Text string
}

// Hints returns all hints, and the target of each translation in the form of a hint.
func Hints() (all []Hint) {
	add := func(command string, rules []flag) {
		for _, f := range rules {
			all = append(all, Hint{command, f.hint + f.to})
		}
	}
	for _, c := range commands {
		if !isForeign(c.to) {
			all = append(all, Hint{"", strings.TrimSpace("vtopctl "+c.to) + ": " + c.hint})
		}
		add(c.to, c.flags)
		for _, d := range c.defaults {
			all = append(all, Hint{c.to, d.flag})
		}
	}
	for _, set := range flagsByCommand {
		for path := range strings.SplitSeq(set.commands, "|") {
			add(path, set.flags)
		}
	}
	add("topic consume", clientFlags)
	add("topic trim", commonFlags)
	return all
}
