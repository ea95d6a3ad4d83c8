package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/node"
)

// config holds all settings. bindFlags names them. Flags override environment variables (VTOP_*), which override the
// file.
type config struct {
	node.Config
	allowDrills, supervised bool
	sources                 sources
}

func defaults() config {
	c := config{Config: node.Defaults()}
	c.Setter = byListenerFlags{}
	return c
}

// validate checks the settings.
func (c *config) validate() error { return c.explained(c.Validate()) }

// explained joins errors, each of which then says where its settings came from.
func (c *config) explained(errs []error) error {
	for i, err := range errs {
		errs[i] = c.sources.explain(err)
	}
	return errors.Join(errs...)
}

// load computes the final settings and validates them.
func load(f *pflag.FlagSet, c *config, environ func(string) (string, bool)) error {
	if err := merge(f, c, environ); err != nil {
		return err
	}
	return c.validate()
}

// merge applies the defaults, then the file, then the environment, then the flags from the command line. The flags in f
// must be bound to c and parsed.
func merge(f *pflag.FlagSet, c *config, environ func(string) (string, bool)) error {
	given := map[string]string{}
	f.Visit(func(fl *pflag.Flag) { given[fl.Name] = flagText(fl) })
	*c = defaults()
	c.sources = sources{}
	path := given["config"]
	if path == "" {
		path, _ = environ("VTOP_CONFIG")
		c.sources["config"] = "environment variable VTOP_CONFIG"
	}
	if path = input.Path(path); path != "" {
		if err := c.readFile(path); err != nil {
			return err
		}
	}
	var err error
	f.VisitAll(func(fl *pflag.Flag) {
		if err != nil || !isSetting(fl.Name) {
			return
		}
		variable := cli.Variable(variablePrefix, fl.Name)
		text, ok := given[fl.Name]
		if ok {
			delete(c.sources, fl.Name)
		} else if text, ok = environ(variable); ok {
			c.sources[fl.Name] = "environment variable " + variable
		} else {
			return
		}
		if e := setFlag(fl, text); e != nil {
			err = c.sources.explain(fmt.Errorf("--%s: %w", fl.Name, e))
		}
	})
	if err != nil {
		return err
	}
	c.ListenerSettings = append([]string{}, splitListenerSettings(strings.Join(c.ListenerSettings, ","))...)
	return nil
}

func flagText(fl *pflag.Flag) string {
	if list, ok := fl.Value.(pflag.SliceValue); ok {
		return strings.Join(list.GetSlice(), ",")
	}
	return fl.Value.String()
}

func setFlag(fl *pflag.Flag, text string) error {
	if list, ok := fl.Value.(pflag.SliceValue); ok {
		return list.Replace([]string{text})
	}
	return fl.Value.Set(text)
}
