package habits

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flag is a flag of another tool. Of the rules for a name, the first one that fits the value applies.
type flag struct {
	names string
	// value is a regular expression for the complete value. It is empty if the flag takes none.
	value string
	// to is our flag, in which $1 is the first group of value. Without to, argument and hint, the flag is dropped,
	// because our command does that anyway.
	to string
	// each repeats to for each item of a value with commas.
	each bool
	// argument makes the value the first argument (1), or the last one (2).
	argument int
	hint     string
	// clash lets the rule apply although our command has a flag of that name. It must hold only for lines that fail,
	// or that mean something else in the other tool.
	clash func(l line, value string) bool
}

// item is an argument, or a flag with its value.
type item struct {
	typed []string
	// name has its dashes. It is empty for an argument.
	name, value string
	rule        *flag
}

// line has the flags and the arguments of a command.
type line struct {
	resolved
	items []item
}

func parse(r resolved) line {
	l := line{resolved: r}
	for args := r.rest; len(args) > 0; {
		next := item{typed: args[:1]}
		if args[0] == "--" {
			next.typed = args
		} else if len(args[0]) > 1 && args[0][0] == '-' {
			next = l.parseFlag(args)
		}
		l.items, args = append(l.items, next), args[len(next.typed):]
	}
	for i, it := range l.items {
		if it.name != "" {
			l.items[i].rule = l.ruleFor(i)
		}
	}
	return l
}

func (l line) parseFlag(args []string) item {
	name, value, attached := splitFlag(args[0])
	own, rules := ownFlag(l.cmd, name), l.rules(name)
	if long, _, _ := strings.Cut(args[0], "="); own == nil && ownFlag(l.cmd, "-"+long) != nil {
		return item{typed: args[:1]} // a long flag with one dash, which cobra reports
	}
	takesValue := own != nil && own.NoOptDefVal == "" || own == nil && len(rules) > 0 && rules[0].value != ""
	if own != nil && !takesValue && attached && len(name) == 2 && args[0][2] != '=' { // several letters, as in -fn 5
		last := l.parseFlag(append([]string{"-" + value}, args[1:]...))
		return item{typed: args[:len(last.typed)]}
	}
	if takesValue && !attached && len(args) > 1 {
		return item{typed: args[:2], name: name, value: args[1]}
	}
	return item{typed: args[:1], name: name, value: value}
}

// splitFlag reads --name=value, -n=value and -nvalue.
func splitFlag(arg string) (name, value string, attached bool) {
	if strings.HasPrefix(arg, "--") || len(arg) <= 2 {
		return strings.Cut(arg, "=")
	}
	return arg[:2], strings.TrimPrefix(arg[2:], "="), true
}

// ownFlag returns the flag of cmd that has a name such as --key or -k, or nil.
func ownFlag(cmd *cobra.Command, name string) *pflag.Flag {
	if long, ok := strings.CutPrefix(name, "--"); ok {
		return cmd.Flag(long)
	} else if len(name) != 2 {
		return nil
	}
	return cmp.Or(cmd.LocalFlags().ShorthandLookup(name[1:]), cmd.InheritedFlags().ShorthandLookup(name[1:]))
}

// rules returns the rules for a flag, the most specific first. It leaves out those that lead to a flag which the
// command lacks.
func (l line) rules(name string) []flag {
	all := slices.Clone(l.habit.flags)
	for _, set := range flagsByCommand {
		if slices.Contains(strings.Split(set.commands, "|"), l.path()) {
			all = append(all, set.flags...)
		}
	}
	if l.cmd.Flag("bootstrap") != nil {
		all = append(all, clientFlags...)
	}
	return slices.DeleteFunc(append(all, commonFlags...), func(f flag) bool {
		return !listed(f.names, name) || f.to != "" && ownFlag(l.cmd, f.target()) == nil
	})
}

func (l line) ruleFor(i int) *flag {
	it := l.items[i]
	own, value := ownFlag(l.cmd, it.name), it.value
	if own != nil && own.NoOptDefVal != "" && len(it.typed[0]) == len(it.name) && i+1 < len(l.items) {
		value = l.items[i+1].typed[0] // the other tool's flag may take a value
	}
	for _, rule := range l.rules(it.name) {
		if rule.pattern().MatchString(value) && (own == nil || rule.clash != nil && rule.clash(l, value)) {
			return &rule
		}
	}
	return nil
}

// target returns the name of our flag, if the rule leads to one.
func (f flag) target() string {
	name, _, _ := strings.Cut(f.to, "=")
	return name
}

func (f flag) pattern() *regexp.Regexp { return regexp.MustCompile(`(?s)^(?:` + f.value + `)$`) }

// has reports whether the line has one of the flags.
func (l line) has(names string) bool {
	return slices.ContainsFunc(l.items, func(it item) bool { return listed(names, it.name) })
}

// isArgument is also true for -- with all that follows it.
func (it item) isArgument() bool { return it.typed[0] == "--" || !strings.HasPrefix(it.typed[0], "-") }

// translate returns the arguments of our command. Its error has one line for each refusal. That line never has a value,
// which may be a password.
func (l line) translate() (args []string, changed bool, err error) {
	if l.path() == "profile set" && slices.ContainsFunc(l.items, isSetting) {
		return nil, false, fmt.Errorf("profile set KEY=VALUE: use vtopctl profile set PROFILE with %s", settingFlags)
	}
	for _, d := range l.habit.defaults {
		if name, _, _ := strings.Cut(d.flag, "="); !l.has(name + " " + d.unless) {
			args = append(args, d.flag)
		}
	}
	var moved [2][]string
	firstArgument := -1
	for i, it := range l.items {
		if it.isArgument() && firstArgument < 0 {
			firstArgument = len(args)
		}
		changed = changed || it.rule != nil
		switch rule := it.rule; {
		case rule == nil:
			args = append(args, it.typed...)
		case rule.hint != "":
			err = errors.Join(err, l.refusal(it, rule.hint))
		case l.isOneTooMany(i):
			err = errors.Join(err, l.refusal(it, "only one is possible here; repeat the command for others"))
		case rule.argument > 0:
			moved[rule.argument-1] = append(moved[rule.argument-1], it.value)
		case rule.each:
			for part := range strings.SplitSeq(it.value, ",") {
				args = append(args, rule.to+"="+part)
			}
		case rule.to != "":
			args = append(args, rule.pattern().ReplaceAllString(it.value, rule.to))
		}
	}
	if firstArgument < 0 {
		firstArgument = len(args)
	}
	return append(slices.Insert(args, firstArgument, moved[0]...), moved[1]...), changed, err
}

func (l line) refusal(it item, hint string) error {
	return fmt.Errorf("%s: %s", strings.TrimSpace(l.path()+" "+it.name), hint)
}

// isOneTooMany reports whether an earlier flag has become the same argument or flag as item i, and our command takes
// only one. Otherwise a second group would be taken for the topic, or a second range would replace the first.
func (l line) isOneTooMany(i int) bool {
	argument, target := l.items[i].rule.argument, l.items[i].rule.target()
	if own := ownFlag(l.cmd, target); own != nil {
		if _, isList := own.Value.(pflag.SliceValue); isList || own.NoOptDefVal != "" {
			return false
		}
	} else if argument == 0 || strings.Contains(l.cmd.Use, "...") {
		return false
	}
	return slices.ContainsFunc(l.items[:i], func(it item) bool {
		return it.rule != nil && it.rule.argument == argument && it.rule.target() == target
	})
}
