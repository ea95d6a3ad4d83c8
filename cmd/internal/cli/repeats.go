package cli

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Repeat is a value on the command line that a later one has replaced.
type Repeat struct {
	// Flag had the ignored value, and UsedFlag the last one. They differ if one is an alias of the other.
	Flag, UsedFlag string
	// Ignored and Used are as typed, except for secrets.
	Ignored, Used string
}

func (r Repeat) String() string {
	return fmt.Sprintf("%s: ignoring %q and using %q", r.cause(), r.Ignored, r.Used)
}

// Refusal is the text for a program that does not choose between the two values.
func (r Repeat) Refusal() string {
	return fmt.Sprintf("%s, with %q and %q: it takes one value, so choose one, or run the command once for each",
		r.cause(), r.Ignored, r.Used)
}

func (r Repeat) cause() string {
	if r.Flag != r.UsedFlag {
		return "--" + r.Flag + " and --" + r.UsedFlag + " are the same flag"
	}
	return "--" + r.Flag + " is given more than once"
}

// flagUse is one occurrence of a flag, with its value as typed and as parsed.
type flagUse struct{ flag, typed, parsed string }

func (u flagUse) sameValue(other flagUse) bool {
	return u.typed == other.typed || u.parsed == other.parsed && u.parsed != "" // a pflag.Func shows no value
}

var (
	secretFlag = regexp.MustCompile(`(^|-)(gossip-key|password|secret|token)$`)
	// secretURL matches a URL with a login or a query.
	secretURL = regexp.MustCompile(`://.*[@?]`)
)

// Redact returns the value of a flag, or a placeholder if it may contain a secret.
func Redact(flag, value string) string {
	if secretFlag.MatchString(flag) || secretURL.MatchString(value) {
		return "(hidden)"
	}
	return value
}

// watchedValue records each use of a flag. A flag and its aliases share one list.
type watchedValue struct {
	pflag.Value
	flag string
	uses *[]flagUse
}

func (v watchedValue) Set(text string) error {
	err := v.Value.Set(text)
	if err == nil {
		*v.uses = append(*v.uses, flagUse{v.flag, text, v.String()})
	}
	return err
}

// WatchRepeats prepares the flags of cmd, and of all commands below it, for Repeats. It leaves out lists, which
// implement pflag.SliceValue. Flags that have the same pflag.Value are aliases. Call it after ReadAllAsTyped.
func WatchRepeats(cmd *cobra.Command) { watchRepeats(cmd, map[pflag.Value]*[]flagUse{}) }

func watchRepeats(cmd *cobra.Command, byValue map[pflag.Value]*[]flagUse) {
	watch := func(f *pflag.Flag) {
		switch f.Value.(type) {
		case watchedValue, pflag.SliceValue:
			return
		}
		uses := new([]flagUse)
		if reflect.ValueOf(f.Value).Comparable() { // a pflag.Func can't be the key of a map
			if byValue[f.Value] == nil {
				byValue[f.Value] = uses
			}
			uses = byValue[f.Value]
		}
		f.Value = watchedValue{f.Value, f.Name, uses}
	}
	cmd.Flags().VisitAll(watch)
	cmd.PersistentFlags().VisitAll(watch)
	for _, sub := range cmd.Commands() {
		watchRepeats(sub, byValue)
	}
}

// Repeats returns the values that are ignored because their flag was given again with another value. Call it after the
// command line is parsed, and before the program sets any flag itself.
func Repeats(flags *pflag.FlagSet) (repeats []Repeat) {
	flags.Visit(func(f *pflag.Flag) {
		v, watched := f.Value.(watchedValue)
		if !watched {
			return
		}
		uses := *v.uses
		for i, use := range uses {
			last := uses[len(uses)-1]
			if use.flag == v.flag && !use.sameValue(last) && !slices.ContainsFunc(uses[:i], use.sameValue) {
				repeats = append(repeats, Repeat{use.flag, last.flag, Redact(use.flag, use.typed), Redact(last.flag, last.typed)})
			}
		}
	})
	return repeats
}
