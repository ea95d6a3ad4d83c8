package habits

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// command is a command of another tool.
type command struct {
	// parent is the path of one of our commands, or of a foreign one such as "~security". It is empty for the root.
	parent string
	// words are the names of the command. Kafka's tools choose a command with a flag, such as --create.
	words string
	// to is the path that the command leads to. If hint is set, the command is refused instead.
	to, hint string
	// flags apply only after this command, and come before the flags that our command has.
	flags    []flag
	defaults []defaultFlag
}

// defaultFlag is added where the other tool has another default, unless the line has that flag or one of unless.
type defaultFlag struct{ flag, unless string }

// isForeign reports whether a path is a level of another tool's commands that vtopctl does not have.
func isForeign(path string) bool { return strings.HasPrefix(path, "~") }

// resolved is a command line whose command is known.
type resolved struct {
	cmd *cobra.Command
	// rest has the other arguments.
	rest       []string
	habit      command
	translated bool
}

func (r resolved) words() []string { return strings.Fields(r.cmd.CommandPath())[1:] }
func (r resolved) path() string    { return strings.Join(r.words(), " ") }

// resolve finds the command. It leaves an unknown word in rest, so that cobra reports it.
func resolve(root *cobra.Command, args []string) (resolved, error) {
	if cmd, rest, err := root.Find(args); err == nil && !cmd.HasSubCommands() {
		return resolved{cmd: cmd, rest: rest}, nil
	}
	r, path, typed := resolved{cmd: root}, "", []string{}
	for len(args) > 0 && args[0] != "--" && (isForeign(path) || r.cmd.HasSubCommands()) {
		word := args[0]
		if sub := child(r.cmd, word); sub != nil && !isForeign(path) {
			r.cmd, typed, args = sub, append(typed, word), args[1:]
			path = r.path()
		} else if habit, ok := lookup(r.cmd, path, word); ok {
			if typed = append(typed, word); habit.hint != "" {
				return r, fmt.Errorf("%s: %s", strings.Join(typed, " "), habit.hint)
			}
			r.habit, r.translated, path, args = habit, true, habit.to, args[1:]
			r.cmd = descend(root, path)
		} else if strings.HasPrefix(word, "-") {
			n := flagLength(r.cmd, args)
			r.rest, args = append(r.rest, args[:n]...), args[n:]
		} else {
			typed = append(typed, word)
			break
		}
	}
	if isForeign(path) {
		return r, fmt.Errorf("unknown command %q; %s", strings.Join(typed, " "), choices(path))
	}
	r.rest = append(r.rest, args...)
	return r, nil
}

// flagLength returns the number of arguments that the flag args[0] takes up, while the command is not known yet.
func flagLength(cmd *cobra.Command, args []string) int {
	name, _, attached := splitFlag(args[0])
	if f := ownFlag(cmd, name); attached || len(args) == 1 || f != nil && f.NoOptDefVal != "" ||
		f == nil && strings.HasPrefix(args[1], "-") {
		return 1
	}
	return 2
}

func lookup(cmd *cobra.Command, path, word string) (command, bool) {
	name := word
	if path == "" {
		name = strings.TrimPrefix(strings.TrimSuffix(word, ".sh"), "kafka-")
	}
	for _, c := range commands {
		if c.parent == path && listed(c.words, name) {
			return c, true
		}
	}
	if isForeign(path) || path == "" {
		return command{}, false
	}
	for _, verbs := range synonyms {
		for verb := range strings.FieldsSeq(verbs) {
			if sub := child(cmd, verb); sub != nil && listed(verbs, word) {
				return command{to: path + " " + sub.Name()}, true
			}
		}
	}
	return command{}, false
}

// choices names the commands below a foreign path.
func choices(path string) string {
	var words []string
	for _, c := range commands {
		if c.parent == path {
			words = append(words, strings.Fields(c.words)[0])
		}
	}
	return "want one of " + strings.Join(words, ", ") + ", or see vtopctl help rpk"
}

func listed(words, word string) bool { return slices.Contains(strings.Fields(words), word) }

func child(cmd *cobra.Command, name string) *cobra.Command {
	for _, sub := range cmd.Commands() {
		if sub.Name() == name || sub.HasAlias(name) {
			return sub
		}
	}
	return nil
}

// descend returns the command with a path. For a foreign path, that is the root.
func descend(cmd *cobra.Command, path string) *cobra.Command {
	for name := range strings.FieldsSeq(path) {
		if sub := child(cmd, name); sub != nil {
			cmd = sub
		}
	}
	return cmd
}
