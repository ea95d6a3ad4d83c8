package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/node"
)

// bindAliases binds the names that the help does not show. --kafka-addr-advertise is an alias of --kafka-advertise, and
// likewise for the other ports. --pin-idle is from release 0.1.
func bindAliases(f *pflag.FlagSet, c *config) {
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.Replace(name, "-addr-advertise", "-advertise", 1))
	})
	f.Var(input.DurationFlag(&c.pinIdle), "pin-idle", "former name of --repair-hold")
	f.Lookup("pin-idle").Hidden = true
}

// useFormerSettings gives --repair-hold the value of --pin-idle unless it has its own, and writes a warning. given has
// the flags of the command line.
func (c *config) useFormerSettings(given map[string]string, warnings io.Writer) error {
	isSet := func(name string) bool { return given[name] != "" || c.sources[name] != "" }
	if !isSet("pin-idle") {
		return nil
	}
	if c.pinIdle < time.Second {
		return c.sources.explain(fmt.Errorf("--pin-idle %s: want 1s or more; better, use --repair-hold", c.pinIdle))
	}
	if !isSet("repair-hold") {
		c.RepairHold = max(c.pinIdle, node.MinRepairHold)
	}
	log := hclog.New(&hclog.LoggerOptions{Output: warnings, JSONFormat: c.Logs.Format == "json"})
	log.Warn("the setting pin-idle is deprecated: use repair-hold", "repair_hold", c.RepairHold.String())
	return nil
}
