package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/input"
)

// typedForms converts what people type, by the type of the flag, to the form that pflag reads.
var typedForms = map[string]func(string) (string, error){
	"int": integer, "int16": integer, "int32": integer, "int64": integer,
	"uint": integer, "uint16": integer, "uint32": integer, "uint64": integer,
	"bool": func(text string) (string, error) {
		b, err := input.Bool(text)
		return strconv.FormatBool(b), err
	},
	"duration": func(text string) (string, error) {
		d, err := input.Duration(text)
		return d.String(), err
	},
}

func integer(text string) (string, error) {
	n, err := input.Int(text)
	return strconv.FormatInt(n, 10), err
}

// typedValue is one of pflag's values behind a parser of package input.
type typedValue struct{ pflag.Value }

func (v typedValue) Set(text string) error {
	form, err := typedForms[v.Type()](text)
	if err != nil {
		return err
	}
	err = v.Value.Set(form)
	if _, ok := errors.AsType[*strconv.NumError](err); ok {
		return fmt.Errorf("number %q is out of range", text)
	}
	return err
}

// ReadAsTyped makes all flags for integers, booleans and durations accept the forms of package input.
func ReadAsTyped(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		switch f.Value.(type) {
		case typedValue, *input.Flag[time.Duration]:
			return
		}
		if typedForms[f.Value.Type()] == nil {
			return
		}
		f.Value = typedValue{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // so that the help omits it
		}
	})
}

// ReadAllAsTyped applies ReadAsTyped to cmd and all commands below it.
func ReadAllAsTyped(cmd *cobra.Command) {
	ReadAsTyped(cmd.Flags())
	ReadAsTyped(cmd.PersistentFlags())
	for _, sub := range cmd.Commands() {
		ReadAllAsTyped(sub)
	}
}

// dashes are the characters into which word processors and web pages turn the two hyphens of a flag.
const dashes = "–—−‐‑"

// CheckDashes refuses an argument that is one of the flags of its command, but begins with a typographic dash.
func CheckDashes(root *cobra.Command, args []string) error {
	cmd, _, _ := root.Find(args) // after an error, it returns the nearest command
	for _, arg := range args {
		name, _, _ := strings.Cut(strings.TrimLeft(arg, dashes+"-"), "=")
		if strings.TrimLeft(arg, "-") != strings.TrimLeft(arg, dashes+"-") && cmd.Flag(name) != nil {
			return fmt.Errorf("%q begins with a typographic dash: write --%s with two hyphens", arg, name)
		}
	}
	return nil
}
