package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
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

// goFieldInText matches the part of a TOML error that names a Go field, which means nothing to an operator.
var goFieldInText = regexp.MustCompile(`struct field \S+`)

// isSetting is false for flags that can't be set in the configuration file.
func isSetting(flag string) bool {
	return !slices.Contains([]string{"config", "check-config", "help", "version"}, flag)
}

// readFile applies the settings of a TOML file to c, and records their line numbers. Errors never quote neighbouring
// lines, which may contain the gossip key.
func (c *config) readFile(path string, flags *pflag.FlagSet) error {
	text, err := os.ReadFile(filepath.Clean(path))
	if err != nil {
		return c.sources.explain(fmt.Errorf("--config: %w", err))
	}
	at := func(line int) string { return fmt.Sprintf("%s:%d", path, line) }
	err = toml.NewDecoder(bytes.NewReader(text)).DisallowUnknownFields().Decode(c)
	if unknown, ok := errors.AsType[*toml.StrictMissingError](err); ok {
		var errs []error
		for _, e := range unknown.Errors {
			line, _ := e.Position()
			errs = append(errs, fmt.Errorf("%s: %w", at(line), cli.UnknownSetting(flags, strings.Join(e.Key(), "."))))
		}
		return errors.Join(errs...)
	}
	if invalid, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ := invalid.Position()
		reason := strings.TrimPrefix(err.Error(), "toml: ")
		return fmt.Errorf("%s: %s", at(line), goFieldInText.ReplaceAllString(reason, "a setting"))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", at(lineOf(err, text)), err)
	}
	var p unstable.Parser
	for p.Reset(text); p.NextExpression(); {
		if key := p.Expression().Key(); key.Next() {
			c.sources[string(key.Node().Data)] = at(p.Shape(key.Node().Raw).Start.Line)
		}
	}
	return p.Error()
}

// lineOf finds the line that causes a decoding error without a position. The TOML library returns such an error when
// a size or duration is not written as a string.
func lineOf(cause error, text []byte) (line int) {
	end := 0
	for content := range bytes.Lines(text) {
		line, end = line+1, end+len(content)
		if err := toml.Unmarshal(text[:end], new(config)); err != nil && err.Error() == cause.Error() {
			break
		}
	}
	return line
}
