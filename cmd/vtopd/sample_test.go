package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

var update = flag.Bool("update", false, "regenerate "+samplePath)

const samplePath = "../../packaging/vtopd.toml"

const sampleHeader = `# Settings of vtopd. Lines that are commented out show the defaults.
# Environment variables (node-id is VTOP_NODE_ID) override this file, and flags (--node-id) override both.
#
# Unchanged, this file runs a single node on loopback, which waits for "vtopctl cluster init". For a cluster, let
# "vtopctl cluster plan" write this file: see /usr/share/doc/vtop/docs/install.md.
#
# After a change:
#   sudo -u vtop vtopd --config /etc/vtop/vtopd.toml --check-config
#   sudo systemctl restart vtopd
`

// sampleConfig builds the sample configuration from the flags, so that it has every setting and its real default.
func sampleConfig() string {
	c := defaults()
	c.Name, c.DataDir = "n1", "/var/lib/vtop"
	flags := pflag.NewFlagSet("vtopd", pflag.ContinueOnError)
	flags.SortFlags = false
	bindFlags(flags, &c)
	text := sampleHeader
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		help, comment, value := strings.ReplaceAll(f.Usage, "--", ""), "#", f.DefValue
		switch f.Name {
		case "config":
			return
		case "node-id":
			help += " (default: the host name)"
		case "data-dir":
			comment = ""
		}
		switch f.Value.Type() {
		case "string", "duration", "size", "rate":
			value = strconv.Quote(value)
		case "stringSlice":
			value = "[" + value + "]"
		}
		text += fmt.Sprintf("\n# %s%s.\n%s%s = %s\n", strings.ToUpper(help[:1]), help[1:], comment, f.Name, value)
	})
	return text
}

func TestSample_IsUpToDate(t *testing.T) {
	if *update {
		if err := os.WriteFile(samplePath, []byte(sampleConfig()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(samplePath); err != nil || string(got) != sampleConfig() {
		t.Errorf("%s is out of date (%v): run go test ./cmd/vtopd -run TestSample -update", samplePath, err)
	}
}

func TestSample_UncommentedGivesTheDefaults(t *testing.T) {
	file := filepath.Join(t.TempDir(), "vtopd.toml")
	text := regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(sampleConfig(), "$1")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := loadArgs(t, nil, "--config", file)
	want := defaults()
	want.Name, want.DataDir, want.sources = "n1", "/var/lib/vtop", got.sources
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("error %v\n got %+v\nwant %+v", err, got, want)
	}
}
