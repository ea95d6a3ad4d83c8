package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// This file cleans the names and paths of every command before it runs. cli.ReadAsTyped does that for numbers.

// asTyped is the annotation of a flag whose command cleans the values itself.
const asTyped = "as-typed"

var (
	pathFlag = regexp.MustCompile(`(^|-)(file|dir|html|tls-cert|tls-key|tls-ca)$`)
	// wordLists are the lists whose items contain no blanks, so that blanks may separate them.
	wordLists = []string{"source", "bootstrap", "brokers", "host", "delete-config"}
)

func cleanFlags(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		list, isList := f.Value.(pflag.SliceValue)
		switch kind := f.Value.Type(); {
		case err != nil || f.Annotations[asTyped] != nil:
		case kind == "stringSlice" && isList && f.Changed:
			split := input.List
			if slices.Contains(wordLists, f.Name) {
				split = input.Words
			}
			var items []string
			for _, item := range list.GetSlice() {
				items = append(items, split(item)...)
			}
			err = list.Replace(items)
		case kind != "string" || f.Value.String() == "":
		case pathFlag.MatchString(f.Name):
			err = f.Value.Set(input.Path(f.Value.String()))
		case flagKinds[f.Name] != "":
			if input.Clean(f.Value.String()) != "" { // an empty name would select all
				err = f.Value.Set(input.Clean(f.Value.String()))
			}
		}
	})
	return err
}

// cleanArgs changes args in place, by the placeholders in the usage line. The name of a group or a user may begin or
// end with a blank, so it is kept if the cluster has it.
func (o *options) cleanArgs(cmd *cobra.Command, args []string) {
	hasGroup := sync.OnceValue(func() func(string) bool { return o.groupNames(cmd) })
	for i, arg := range args {
		kind, clean := placeholder(cmd.Use, i), input.Clean(arg)
		switch {
		case clean == arg || clean == "" || kind == "" || kind == "PRINCIPAL":
		case kind == "PATH":
			args[i] = input.Path(arg)
		case kind == "GROUP" && hasGroup()(arg), kind == "USER" && o.hasUser(cmd, arg):
		default:
			args[i] = clean
		}
	}
}

// groupNames returns a function that reports whether a group exists. That also returns true if the cluster does not
// answer, so that no other group is changed.
func (o *options) groupNames(cmd *cobra.Command) (has func(name string) bool) {
	groups, err := ask(cmd.Context(), o, fleet.AskTime, adminapi.ListGroups, adminapi.None{})
	names := make(map[string]bool, len(groups))
	for _, g := range groups {
		names[g.Group] = true
	}
	return func(name string) bool { return err != nil || names[name] }
}

// hasUser also returns true if the cluster does not answer.
func (o *options) hasUser(cmd *cobra.Command, name string) bool {
	users, err := ask(cmd.Context(), o, fleet.AskTime, adminapi.ListUsers, adminapi.None{})
	return err != nil || slices.ContainsFunc(users, func(u adminapi.User) bool { return u.Name == name })
}

// warnOfStrayVariables names each VTOPCTL_ variable that belongs to no flag of any command.
func warnOfStrayVariables(cmd *cobra.Command) {
	for _, v := range cli.StrayVariables(os.Environ(), knownVariables(cmd.Root()), variablePrefix) {
		warnf(cmd, "ignoring the environment variable %s; %s", v.Name, v.Advice("vtopctl"))
	}
}

var variableInHelp = regexp.MustCompile(variablePrefix + `[A-Z_]*[A-Z]`)

// knownVariables returns the variables that the help of cmd, or of a command below it, names. The help topics belong to
// the root.
func knownVariables(cmd *cobra.Command) (known []string) {
	known = variableInHelp.FindAllString(cmd.Long, -1)
	if !cmd.HasParent() {
		for _, topic := range helpTopics {
			known = append(known, variableInHelp.FindAllString(topic.Text, -1)...)
		}
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, variableInHelp.FindAllString(f.Usage, -1)...) })
	for _, sub := range cmd.Commands() {
		known = append(known, knownVariables(sub)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(known)))
}

func warnf(cmd *cobra.Command, format string, args ...any) {
	fmt.Fprintln(cmd.ErrOrStderr(), "warning:", plain.Line(plainWords.Replace(fmt.Sprintf(format, args...))))
}
