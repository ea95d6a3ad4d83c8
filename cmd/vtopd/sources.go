package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
)

// sources maps the name of a setting to the environment variable, or the file and line, that its value came from.
// Settings from the command line have no entry, because every error already names the flag.
type sources map[string]string

var flagInText = regexp.MustCompile(`--([a-z][a-z-]*)`)

// explain appends to an error the source of each setting that it names as a flag.
func (s sources) explain(err error) error {
	var notes []string
	for _, m := range flagInText.FindAllStringSubmatch(err.Error(), -1) {
		source, ok := s[m[1]]
		if note := m[1] + " is set in " + source; ok && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	if len(notes) == 0 {
		return err
	}
	return fmt.Errorf("%w (%s)", err, strings.Join(notes, "; "))
}

// isSetting is false for flags that can't be set in the configuration file.
func isSetting(flag string) bool {
	return !slices.Contains([]string{"config", "check-config", "help", "version", "output"}, flag)
}

// readFile applies the settings of a TOML file to c, and records their line numbers. Errors never quote neighbouring
// lines, which may contain the gossip key.
func (c *config) readFile(path string) error {
	text, err := input.ReadText(path)
	if err != nil {
		return c.sources.explain(fmt.Errorf("--config: %w", err))
	}
	values, text, err := configfile.DecodeTOML(path, text)
	if err != nil {
		return err
	}
	settings := pflag.NewFlagSet(path, pflag.ContinueOnError) // without the flags that a subcommand adds
	bindFlags(settings, c)
	var errs []error
	var p unstable.Parser // only the parser knows the line of a key
	for p.Reset(text); p.NextExpression(); {
		if len(errs) == cli.MaxMistakes {
			errs = append(errs, fmt.Errorf("%s: stopped after %d mistakes: is it the right file?", path, len(errs)))
			break
		}
		key := p.Expression().Key()
		key.Next()
		name, source := string(key.Node().Data), fmt.Sprintf("%s:%d", path, p.Shape(key.Node().Raw).Start.Line)
		if fl := settings.Lookup(strings.ToLower(name)); fl == nil || !isSetting(fl.Name) {
			errs = append(errs, fmt.Errorf("%s: %w", source, cli.UnknownSetting(settings, name)))
		} else if err := setFromFile(fl, values[name]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source, err))
		} else {
			c.sources[fl.Name] = source
		}
		if p.Expression().Kind != unstable.KeyValue {
			break // the remaining keys belong to a table, which was just refused
		}
	}
	if strings.HasPrefix(c.sources["gossip-key"], path+":") && c.GossipKey != "" {
		errs = append(errs, configfile.CheckPrivate(path, "the gossip key"))
	}
	return errors.Join(errs...)
}

// setFromFile sets a flag to a TOML value. Every flag takes a string, as on the command line.
func setFromFile(fl *pflag.Flag, value any) error {
	if text, ok := value.(string); ok {
		return setFlag(fl, text)
	}
	if items, ok := stringList(value); ok && (fl.Name == "kafka-addr" || fl.Name == "kafka-advertise") {
		return setFlag(fl, strings.Join(items, ","))
	}
	fits, want := true, ""
	switch fl.Value.Type() {
	case "string":
		fits, want = false, "a string in quotes"
	case "bool":
		_, fits = value.(bool)
		want = "true or false"
	case "int", "int16", "int32":
		_, fits = value.(int64)
		want = "an integer"
	case "stringSlice", "stringArray":
		if items, ok := stringList(value); ok {
			return fl.Value.(pflag.SliceValue).Replace(items)
		}
		fits, want = false, "a list of strings"
	default:
		_, fraction := value.(float64) // such as 1.000, which may mean a thousand
		fits, want = !fraction, "a number with its unit, in quotes"
	}
	if !fits {
		return fmt.Errorf("%s has the wrong type: want %s", fl.Name, want)
	}
	return fl.Value.Set(fmt.Sprint(value))
}

func stringList(value any) (items []string, ok bool) {
	list, ok := value.([]any)
	items = make([]string, len(list))
	for i := 0; ok && i < len(list); i++ {
		items[i], ok = list[i].(string)
	}
	return items, ok
}
