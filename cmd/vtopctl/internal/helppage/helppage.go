// Package helppage prints the help of vtopctl: examples first, commands and flags grouped by task, and one line for
// the flags that a help topic describes.
package helppage

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Group is a titled list of commands or flags.
type Group struct {
	Title string
	// Names are separated by blanks, the usual ones first. A name that does not exist is skipped.
	Names string
}

// Topic is a page that is not about one command.
type Topic struct {
	Name, Short, Text string
	// Flags has the patterns, separated by blanks, of the flags that this page lists in place of their commands.
	Flags string
	// Commands has the paths, separated by commas, of the commands that point to this page without having its flags.
	Commands string
}

// Layout arranges the help. Its maps have the path of a command without the program's name as their key. Except for the
// root, a command's groups of flags also apply to the commands below it.
type Layout struct {
	Commands, Flags map[string][]Group
	Topics          []Topic
}

// Install replaces the help of root and of all commands below it.
func (l Layout) Install(root *cobra.Command) {
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { l.page(cmd.OutOrStdout(), cmd, false) })
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"}) // it was just added
	help.Use, help.Short = "help [COMMAND|TOPIC]", "Show the help of a command, or a help topic"
	help.Long, help.Example = "", "  vtopctl help connection\n  vtopctl help --all topic consume"
	all := help.Flags().Bool("all", false, "list every flag of the command, also those that a help topic describes")
	commands := help.ValidArgsFunction
	help.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		names, directive := commands(c, args, prefix)
		for _, t := range l.Topics {
			if len(args) == 0 && strings.HasPrefix(t.Name, prefix) {
				names = append(names, cobra.CompletionWithDesc(t.Name, t.Short))
			}
		}
		return names, directive
	}
	standard := help.Run
	help.Run = func(c *cobra.Command, args []string) {
		cmd, _, err := root.Find(args)
		if topic, ok := l.Topic(strings.Join(args, " ")); ok {
			topic.print(c.OutOrStdout(), root)
		} else if *all && err == nil {
			l.page(c.OutOrStdout(), cmd, true)
		} else {
			standard(c, args)
		}
	}
}

// Topic returns the topic with a name.
func (l Layout) Topic(name string) (_ Topic, found bool) {
	for _, t := range l.Topics {
		if t.Name == name {
			return t, true
		}
	}
	return Topic{}, false
}

func pathOf(cmd *cobra.Command) string {
	return strings.Join(strings.Fields(cmd.CommandPath())[1:], " ")
}

// page prints the help of a command. With all, it lists the flags of topics too.
func (l Layout) page(w io.Writer, cmd *cobra.Command, all bool) {
	summary, details := split(cmd)
	fmt.Fprintln(w, summary)
	section(w, "Examples", cmd.Example)
	if details != "" {
		fmt.Fprintf(w, "\n%s\n", details)
	}
	section(w, "Usage", usage(cmd))
	l.printCommands(w, cmd)
	flags, pointers := visibleFlags(cmd), ""
	if !all {
		flags, pointers = l.leaveToTopics(cmd, flags)
	}
	l.printFlags(w, cmd, flags)
	if !cmd.HasParent() {
		var names []string
		for _, t := range l.Topics {
			names = append(names, t.Name)
		}
		pointers += fmt.Sprintf("  vtopctl help %-12s%s\n", "TOPIC", strings.Join(names, ", "))
	}
	section(w, "More help ("+strings.TrimSpace("vtopctl help --all "+pathOf(cmd))+" lists every flag)", pointers)
}

// leaveToTopics removes the flags that a topic lists, unless a group of the command names them. It returns a line for
// each topic to which the command points.
func (l Layout) leaveToTopics(cmd *cobra.Command, flags []*pflag.Flag) (_ []*pflag.Flag, pointers string) {
	var kept []string
	for _, g := range l.Flags[pathOf(cmd)] {
		kept = append(kept, strings.Fields(g.Names)...)
	}
	for _, t := range l.Topics {
		described := t.flags(cmd.Root())
		inTopic := func(f *pflag.Flag) bool {
			return !slices.Contains(kept, f.Name) &&
				slices.ContainsFunc(described, func(d *pflag.Flag) bool { return d.Name == f.Name && d.Usage == f.Usage })
		}
		var about []string
		if cmd.HasParent() && slices.Contains(strings.Split(t.Commands, ", "), pathOf(cmd)) {
			about = append(about, t.Short)
		}
		if patterns := t.patterns(flags, inTopic); len(patterns) > 0 {
			about, flags = append(about, "--"+strings.Join(patterns, ", --")), slices.DeleteFunc(flags, inTopic)
		}
		if len(about) > 0 {
			pointers += fmt.Sprintf("  vtopctl help %-12s%s\n", t.Name, strings.Join(about, "; "))
		}
	}
	return flags, pointers
}

// split returns the first paragraph of a description, with the list that it may announce, and the rest.
func split(cmd *cobra.Command) (summary, details string) {
	if cmd.Long == "" {
		return cmd.Short, ""
	}
	paragraphs, n := strings.Split(strings.TrimSpace(cmd.Long), "\n\n"), 1
	if strings.HasSuffix(paragraphs[0], ":") && len(paragraphs) > 1 {
		n++
	}
	return strings.Join(paragraphs[:n], "\n\n"), strings.Join(paragraphs[n:], "\n\n")
}

func usage(cmd *cobra.Command) string {
	var lines []string
	if !cmd.HasAvailableSubCommands() || cmd.Use != cmd.Name() || cmd.HasParent() && hasOwnFlags(cmd) {
		lines = append(lines, "  "+cmd.UseLine())
	}
	if cmd.HasAvailableSubCommands() {
		lines = append(lines, "  "+cmd.CommandPath()+" COMMAND [flags]")
	}
	if len(cmd.Aliases) > 0 {
		lines = append(lines, "  Other names: "+strings.Join(cmd.Aliases, ", "))
	}
	return strings.Join(lines, "\n")
}

func hasOwnFlags(cmd *cobra.Command) (has bool) {
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) { has = has || f.Name != "help" })
	return has
}

func section(w io.Writer, title, body string) {
	if body != "" {
		fmt.Fprintf(w, "\n%s:\n%s\n", title, strings.TrimRight(body, "\n"))
	}
}

// arrange calls print for each group with its items, and then with the items of no group.
func arrange[T any](groups []Group, noun string, items []T, name func(T) string, print func(string, []T)) {
	title := strings.ToUpper(noun[:1]) + noun[1:]
	for _, g := range groups {
		var members []T
		for wanted := range strings.FieldsSeq(g.Names) {
			if i := slices.IndexFunc(items, func(item T) bool { return name(item) == wanted }); i >= 0 {
				members = append(members, items[i])
				items, title = slices.Delete(items, i, i+1), "Other "+noun
			}
		}
		print(g.Title, members)
	}
	print(title, items)
}

func (l Layout) printCommands(w io.Writer, cmd *cobra.Command) {
	subs := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
	width := 0
	for _, sub := range subs {
		width = max(width, len(sub.Name()))
	}
	arrange(l.Commands[pathOf(cmd)], "commands", subs, (*cobra.Command).Name, func(title string, subs []*cobra.Command) {
		var body strings.Builder
		for _, sub := range subs {
			fmt.Fprintf(&body, "  %-*s  %s\n", width, sub.Name(), sub.Short)
		}
		section(w, title, body.String())
	})
}

func (l Layout) printFlags(w io.Writer, cmd *cobra.Command, flags []*pflag.Flag) {
	groups := l.Flags[pathOf(cmd)]
	for c := cmd.Parent(); c != nil && c.HasParent() && groups == nil; c = c.Parent() {
		groups = l.Flags[pathOf(c)]
	}
	arrange(groups, "flags", flags, func(f *pflag.Flag) string { return f.Name }, func(title string, flags []*pflag.Flag) {
		section(w, title, flagUsages(flags))
	})
}

const columns = 120

func flagUsages(flags []*pflag.Flag) string {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.SortFlags = false
	for _, f := range flags {
		set.AddFlag(f)
	}
	return set.FlagUsagesWrapped(columns)
}

// visibleFlags returns the flags of a command, its own first.
func visibleFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	add := func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			flags = append(flags, f)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return flags
}

func matches(pattern string, f *pflag.Flag) bool {
	ok, _ := path.Match(pattern, f.Name) // an invalid pattern matches nothing
	return ok
}

// flags returns the flags that the topic lists. Of several with one name, that is the one nearest to the root.
func (t Topic) flags(root *cobra.Command) (found []*pflag.Flag) {
	if t.Flags == "" {
		return nil
	}
	var all []*pflag.Flag
	for queue := []*cobra.Command{root}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		all = append(all, visibleFlags(queue[0])...)
	}
	for pattern := range strings.FieldsSeq(t.Flags) {
		for _, f := range all {
			if matches(pattern, f) && !slices.ContainsFunc(found, func(g *pflag.Flag) bool { return g.Name == f.Name }) {
				found = append(found, f)
			}
		}
	}
	return found
}

// patterns returns those patterns of the topic that stand for one of the flags.
func (t Topic) patterns(flags []*pflag.Flag, inTopic func(*pflag.Flag) bool) []string {
	return slices.DeleteFunc(strings.Fields(t.Flags), func(pattern string) bool {
		return !slices.ContainsFunc(flags, func(f *pflag.Flag) bool { return matches(pattern, f) && inTopic(f) })
	})
}

func (t Topic) print(w io.Writer, root *cobra.Command) {
	fmt.Fprintln(w, t.Text)
	section(w, "Flags", flagUsages(t.flags(root)))
}
