package main

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/vtopd/internal/dev"
	"github.com/vtop-log/vtop/internal/base/input"
)

// This file decides which settings reach the nodes of vtopd dev. The nodes read the file and the environment
// themselves, and their flags override both. So a production node's file is safe to use: the local cluster takes its
// logins and limits, but never its peers, addresses, directories or store.

// ownership says how vtopd dev controls a setting.
type ownership int

const (
	// assigned settings get their values from package dev.
	assigned ownership = iota
	// cleared settings are empty.
	cleared
	// clearedUnlessAlone settings are empty too, but a single node inherits them: see keepsInherited.
	clearedUnlessAlone
)

// ownedSettings are the settings that vtopd dev refuses on its command line, with the reason.
var ownedSettings = []struct {
	how    ownership
	names  []string
	reason string
}{
	{assigned, []string{"node-id"}, "it names its nodes n1, n2 and so on"},
	{assigned, []string{"kafka-addr", "peer-addr", "gossip-addr", "admin-addr"},
		"its nodes listen on loopback; choose their ports with --port-base"},
	{assigned, []string{"join", "throwaway", "bootstrap-expect", "bootstrap-wait"}, reasonOwnCluster},
	{assigned, []string{"allow-drills", "supervised"}, "its nodes always allow drills, and it restarts them"},
	{cleared, []string{"tls-cert", "tls-key", "tls-ca"},
		"its peer and admin ports have no TLS; for the Kafka ports, use --kafka-tls-cert"},
	{clearedUnlessAlone, []string{"kafka-advertise", "peer-advertise", "gossip-advertise", "admin-advertise"},
		"each node advertises its own address on loopback"},
	{clearedUnlessAlone, []string{"bootstrap-permit"}, reasonOwnCluster},
	{clearedUnlessAlone, []string{"journal-dir"}, "each node keeps its journal in its own directory, under --data-dir"},
}

const reasonOwnCluster = "its nodes form a cluster of their own; choose their number with --nodes"

// devSettings holds the flags of a node that vtopd dev accepts in addition to its own.
type devSettings struct {
	flags pflag.FlagSet
	// file has only the settings of the configuration file.
	file config
}

// bind adds the flags that dev does not have already.
func (s *devSettings) bind(devFlags *pflag.FlagSet) {
	bindFlags(&s.flags, new(defaults()))
	devFlags.AddFlagSet(&s.flags)
}

// apply sets the store and the nodes' further flags in cfg, and returns the validated settings of the first node. It
// writes one line to notes if it overrides anything.
func (s *devSettings) apply(cfg *dev.Config, notes io.Writer) (config, error) {
	for _, owned := range ownedSettings {
		if at := slices.IndexFunc(owned.names, s.flags.Changed); at >= 0 {
			return config{}, fmt.Errorf("vtopd dev takes no --%s: %s", owned.names[at], owned.reason)
		}
	}
	if err := s.readFile(); err != nil {
		return config{}, err
	}
	overrides, ignored := s.overrides(*cfg)
	s.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Name == "store" {
			cfg.Store = flagText(f)
		} else if f.Changed {
			cfg.NodeArgs = append(cfg.NodeArgs, "--"+f.Name+"="+flagText(f))
		}
	})
	cfg.NodeArgs = slices.Concat(cfg.NodeArgs, overrides, s.defaultLogins(), s.defaultACLMode())
	if len(ignored) > 0 {
		fmt.Fprintf(notes, "ignoring settings that vtopd dev chooses itself: %s\n", strings.Join(ignored, ", "))
	}
	first, flags := defaults(), pflag.NewFlagSet("vtopd", pflag.ContinueOnError)
	bindFlags(flags, &first)
	if err := flags.Parse(cfg.SampleArgs()); err != nil {
		return config{}, err
	}
	err := load(flags, &first, os.LookupEnv)
	return first, err
}

// defaultACLMode lets every user work without ACLs, unless a setting asks for another mode.
func (s *devSettings) defaultACLMode() []string {
	const name = "initial-acl-mode"
	if s.flags.Changed(name) || s.origin(name) != "" {
		return nil
	}
	return []string{"--" + name + "=off"}
}

func (s *devSettings) readFile() error {
	s.file = defaults()
	s.file.sources = sources{}
	path := flagText(s.flags.Lookup("config"))
	if path == "" {
		path, s.file.sources["config"] = os.Getenv("VTOP_CONFIG"), "environment variable VTOP_CONFIG"
	}
	if path = input.Path(path); path == "" {
		return nil
	}
	if info, err := os.Stat(path); path == "/dev/stdin" || err == nil && info.Mode()&fs.ModeNamedPipe != 0 {
		return s.file.sources.explain(fmt.Errorf("--config %s can be read only once, but each node reads it: want a file",
			path))
	}
	return s.file.readFile(path)
}

// overrides returns the flags that cancel settings of the file and the environment, and the names of the settings that
// lose their effect. It also clears settings that have no value yet, because a node reads the file at each restart.
func (s *devSettings) overrides(cfg dev.Config) (args, ignored []string) {
	ignore := func(name string) {
		if origin := s.origin(name); origin != "" && !s.flags.Changed(name) {
			ignored = append(ignored, origin)
		}
	}
	ignore("data-dir")
	ignore("store")
	for _, owned := range ownedSettings {
		for _, name := range owned.names {
			if owned.how == clearedUnlessAlone && s.keepsInherited(name, cfg) {
				continue
			}
			if ignore(name); owned.how != assigned {
				args = append(args, "--"+name+"=")
			}
		}
	}
	if name := "transfer-allow"; !s.flags.Changed(name) && s.origin(name) == name && s.fileIsForeign() {
		args, ignored = append(args, "--"+name+"="), append(ignored, name) // it names the nodes of another cluster
	}
	if name := "kafka-listener-settings"; !s.flags.Changed(name) {
		all := splitListenerSettings(cmp.Or(os.Getenv(cli.Variable(variablePrefix, name)),
			strings.Join(s.file.ListenerSettings, ",")))
		if first := slices.DeleteFunc(slices.Clone(all), isOfLaterListener); len(first) < len(all) {
			args = append(args, "--"+name+"="+strings.Join(first, ","))
			ignored = append(ignored, s.origin(name)+" after the first listener")
		}
	}
	return args, ignored
}

// defaultLogins returns the flags with which a user can log in as soon as it is created. Clients need not log in,
// unless a flag says so. It returns none if any other setting says who may connect.
func (s *devSettings) defaultLogins() []string {
	const anonymous = "kafka-allow-anonymous"
	for _, name := range []string{"kafka-sasl-mechanisms", "kafka-sasl-plain-without-tls", "kafka-client-auth",
		"kafka-listener-settings"} {
		if s.flags.Changed(name) || s.origin(name) != "" {
			return nil
		}
	}
	args := []string{"--kafka-sasl-mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,PLAIN", "--kafka-sasl-plain-without-tls"}
	switch {
	case s.flags.Changed(anonymous):
		return args
	case s.origin(anonymous) != "":
		return nil
	}
	return append(args, "--"+anonymous)
}

// isOfLaterListener reports whether an item of --kafka-listener-settings is for a listener that local nodes don't have.
func isOfLaterListener(setting string) bool {
	digits, _, _ := strings.Cut(setting, ":")
	number, err := input.Int(digits)
	return err == nil && number > 1
}

// origin returns the variable that has a setting, or else its name if the file has it, or else "".
func (s *devSettings) origin(name string) string {
	variable := cli.Variable(variablePrefix, name)
	if _, ok := os.LookupEnv(variable); ok {
		return variable
	}
	if s.file.sources[name] != "" {
		return name
	}
	return ""
}

// keepsInherited reports whether a setting that must differ between nodes applies after all. A single node takes it
// from the environment, as in a container with a published port. The cluster of a test never does: nobody knows its
// ports in advance, and it must leave nothing behind.
func (s *devSettings) keepsInherited(name string, cfg dev.Config) bool {
	origin := s.origin(name)
	return cfg.Nodes == 1 && cfg.PortBase != 0 && !cfg.Ephemeral && origin != "" && (origin != name || !s.fileIsForeign())
}

// fileIsForeign reports whether the file may be that of a node in another cluster. Only a file in VTOP_CONFIG that
// names no peers counts as part of the environment.
func (s *devSettings) fileIsForeign() bool { return s.flags.Changed("config") || len(s.file.Join) > 0 }
