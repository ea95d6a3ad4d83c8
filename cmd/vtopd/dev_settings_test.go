package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/vtopd/internal/dev"
)

// inDevShell gives the test an empty directory with the file vtopd.toml, and variables of the form NAME=VALUE.
func inDevShell(t *testing.T, file, env string) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("vtopd.toml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, variable := range strings.Fields(env) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func TestDevSettings_WhatReachesANode(t *testing.T) {
	const own, peers = "journal-dir = '/journal'\n", "join = ['127.0.0.1:1']\n"
	one, three := dev.Config{Nodes: 1, PortBase: 9092}, dev.Config{Nodes: 3, PortBase: 9092}
	journal := func(c config) string { return c.JournalDir }
	advertised := func(c config) string { return c.Advertise.Kafka }
	store := func(c config) string { return c.Backup.URL }
	rack := func(c config) string { return c.Rack }
	transfers := func(c config) string { return strings.Join(c.TransferNodes, ",") }
	admitted := func(c config) string { return fmt.Sprint(len(c.Logins.Mechanisms), c.Kafka.Logins.AllowAnonymous) }
	for name, c := range map[string]struct {
		cfg             dev.Config
		args, env, file string
		get             func(config) string
		want, ignored   string
	}{
		"logins are optional":         {three, "", "", "", admitted, "3 true", ""},
		"or required":                 {three, "--kafka-allow-anonymous=false", "", "", admitted, "3 false", ""},
		"a mechanism requires them":   {three, "--kafka-sasl-mechanisms SCRAM-SHA-256", "", "", admitted, "1 false", ""},
		"a flag overrides a variable": {three, "--rack a", "VTOP_RACK=b", "", rack, "a", ""},
		"a variable applies":          {three, "", "VTOP_RACK=b", "", rack, "b", ""},
		"VTOP_CONFIG applies":         {three, "", "VTOP_CONFIG=vtopd.toml", "rack = 'c'", rack, "c", ""},
		"one node inherits an address": {one, "", "VTOP_KAFKA_ADVERTISE=localhost:1", "", advertised, "localhost:1",
			""},
		"three nodes don't": {three, "", "VTOP_KAFKA_ADVERTISE=localhost:1", "", advertised, "", "VTOP_KAFKA_ADVERTISE"},
		"nor does one on free ports": {dev.Config{Nodes: 1}, "", "VTOP_KAFKA_ADVERTISE=localhost:1", "", advertised, "",
			"VTOP_KAFKA_ADVERTISE"},
		"one node inherits a journal": {one, "", "VTOP_JOURNAL_DIR=/journal", "", journal, "/journal", ""},
		"also from VTOP_CONFIG":       {one, "", "VTOP_CONFIG=vtopd.toml", own, journal, "/journal", ""},
		"unless that file has peers":  {one, "", "VTOP_CONFIG=vtopd.toml", own + peers, journal, "", "join, journal-dir"},
		"never from --config":         {one, "--config vtopd.toml", "", own, journal, "", "journal-dir"},
		"an ephemeral node inherits no journal": {dev.Config{Nodes: 1, PortBase: 9092, Ephemeral: true}, "",
			"VTOP_JOURNAL_DIR=/journal", "", journal, "", "VTOP_JOURNAL_DIR"},
		"a store from a variable": {one, "", "VTOP_STORE=/production", "", store, "/dev-data/backups", "VTOP_STORE"},
		"a store from a flag":     {one, "--store /mine", "VTOP_STORE=/production", "", store, "/mine", ""},
		"the names of another cluster's nodes": {three, "--config vtopd.toml", "", "transfer-allow = ['east-1']",
			transfers, "", "transfer-allow"},
		"an overridden variable may be invalid": {one, "", "VTOP_BOOTSTRAP_EXPECT=x", "", rack, "",
			"VTOP_BOOTSTRAP_EXPECT"},
		"the first listener keeps its settings": {three, "--config vtopd.toml", "",
			"kafka-listener-settings = ['1:kafka-max-reauth=1h', '2:kafka-max-reauth=2h']",
			func(c config) string { return strings.Join(c.ListenerSettings, ",") }, "1:kafka-max-reauth=1h",
			"kafka-listener-settings after the first listener"},
	} {
		t.Run(name, func(t *testing.T) {
			inDevShell(t, c.file, c.env)
			var settings devSettings
			var notes strings.Builder
			flags := pflag.NewFlagSet("dev", pflag.ContinueOnError)
			settings.bind(flags)
			if err := flags.Parse(strings.Fields(c.args)); err != nil {
				t.Fatal(err)
			}
			c.cfg.DataDir = "/dev-data"
			first, err := settings.apply(&c.cfg, &notes)
			_, ignored, _ := strings.Cut(strings.TrimSpace(notes.String()), ": ")
			if err != nil || c.get(first) != c.want || ignored != c.ignored {
				t.Errorf("got %q, ignored %q, error %v; want %q, ignored %q", c.get(first), ignored, err, c.want, c.ignored)
			}
		})
	}
}

// A new address of a node must not reach the local cluster from a production node's file.
func TestDevSettings_EveryAddressIsOwned(t *testing.T) {
	var owned []string
	for _, row := range ownedSettings {
		owned = append(owned, row.names...)
	}
	flags := pflag.NewFlagSet("vtopd", pflag.ContinueOnError)
	bindFlags(flags, new(config))
	flags.VisitAll(func(f *pflag.Flag) {
		for _, suffix := range []string{"-addr", "-advertise", "-dir"} {
			if strings.HasSuffix(f.Name, suffix) && f.Name != "data-dir" && !slices.Contains(owned, f.Name) {
				t.Errorf("--%s is not in ownedSettings", f.Name)
			}
		}
	})
}

func TestDevSettings_MistakesStartNothing(t *testing.T) {
	for args, want := range map[string]string{
		"--join a:1":                           "takes no --join: its nodes form a cluster of their own",
		"--nodes 1 --kafka-advertise a:1":      "takes no --kafka-advertise",
		"--config vtopd.toml":                  "(lease-time is set in vtopd.toml:1)",
		"--config /dev/stdin":                  "each node reads it",
		"--lease-tim 1m":                       "did you mean --lease-time?",
		"--kafka-tls-cert a --kafka-tls-key b": "--kafka-tls-cert",
		"--ephemeral --disk-reserve 1000TiB":   "set TMPDIR",
		"--schema-registry-user alice":         "needs --schema-registry URL",

		"--kafka-sasl-mechanisms= --kafka-user alice":                                         "add --kafka-sasl-mechanisms",
		"--kafka-sasl-mechanisms SCRAM-SHA-256 --kafka-user alice --kafka-password-file none": "open none",
	} {
		inDevShell(t, "lease-time = '1s'", "")
		if _, err := execute(t, "dev "+args); !errors.Is(err, errUsage) || !strings.Contains(err.Error(), want) {
			t.Errorf("vtopd dev %s: %v, want a usage error that says %q", args, err, want)
		}
		if files, _ := os.ReadDir("."); len(files) != 1 {
			t.Errorf("vtopd dev %s created %v", args, files)
		}
	}
}

func TestDev_HelpOmitsTheFlagsOfNodes(t *testing.T) {
	if out, err := execute(t, "dev --help"); err != nil || strings.Contains(out, "--lease-time") ||
		!strings.Contains(out, "--data-dir string") {
		t.Errorf("got %v:\n%s", err, out)
	}
}
