package doctest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Commands is the page that is generated from the help of the programs.
const Commands = "docs/commands.md"

// CommandIndex returns a table of commands, with links to their sections.
func CommandIndex(commands []*cobra.Command) string {
	rows := [][]string{{"command", "purpose"}}
	for _, c := range commands {
		if c.IsAvailableCommand() {
			rows = append(rows, []string{linkTo(c), Prose(c.Short)})
		}
	}
	return FormatTable(rows) + "\n"
}

func linkTo(c *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", c.CommandPath(), strings.ReplaceAll(c.CommandPath(), " ", "-"))
}

// CommandSections returns the help of a command and of all below it in Markdown. level is that of the first heading.
func CommandSections(c *cobra.Command, level int) string {
	if !c.IsAvailableCommand() {
		return ""
	}
	text := fmt.Sprintf("%s %s\n\n", strings.Repeat("#", level), c.CommandPath())
	text += Prose(c.Short) + ".\n\n"
	if !c.HasAvailableSubCommands() || c.Use != c.Name() {
		text += "```text\n" + c.UseLine() + "\n```\n\n"
	}
	text += HelpText(c.Long)
	if c.Example != "" {
		text += "Examples:\n\n```sh\n" + unindent(c.Example) + "\n```\n\n"
	}
	if len(c.Aliases) > 0 {
		text += "Other names: `" + strings.Join(c.Aliases, "`, `") + "`.\n\n"
	}
	if c.HasAvailableSubCommands() {
		text += CommandIndex(c.Commands())
	}
	text += FlagTable(c.LocalFlags())
	for p := c.Parent(); p != nil && p.HasParent(); p = p.Parent() {
		if p.HasAvailablePersistentFlags() {
			text += "It also takes the flags of " + linkTo(p) + ".\n\n"
		}
	}
	for _, sub := range c.Commands() {
		text += CommandSections(sub, level+1)
	}
	return text
}

// HelpText returns help in Markdown. Lines that are indented or have columns keep their layout.
func HelpText(help string) (text string) {
	laidOut := func(line string) bool { return strings.Contains(line, "  ") }
	for paragraph := range strings.SplitSeq(strings.Trim(help, "\n"), "\n\n") {
		for lines := strings.Split(paragraph, "\n"); len(lines) > 0 && paragraph != ""; {
			n := slices.IndexFunc(lines, func(line string) bool { return laidOut(line) != laidOut(lines[0]) })
			if n < 0 {
				n = len(lines)
			}
			if run := strings.Join(lines[:n], "\n"); laidOut(lines[0]) {
				text += "```text\n" + unindent(run) + "\n```\n\n"
			} else {
				text += Prose(run) + "\n\n"
			}
			lines = lines[n:]
		}
	}
	return text
}

func unindent(text string) string {
	if !strings.HasPrefix(text, "  ") {
		return text
	}
	return regexp.MustCompile(`(?m)^  `).ReplaceAllString(strings.TrimRight(text, "\n"), "")
}

// FlagTable returns a table of the visible flags, or nothing without such flags.
func FlagTable(flags *pflag.FlagSet) string {
	rows := [][]string{{"flag", "default", "meaning"}}
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name, byDefault := strings.TrimSpace("--"+f.Name+" "+value), "–"
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if !slices.Contains([]string{"", "[]", "0", "0s", "false"}, f.DefValue) {
			byDefault = "`" + f.DefValue + "`"
		}
		rows = append(rows, []string{"`" + name + "`", byDefault, Prose(usage)})
	})
	if len(rows) == 1 {
		return ""
	}
	return FormatTable(rows) + "\n"
}
