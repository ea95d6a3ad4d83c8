package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

func TestDocs_CommandsExist(t *testing.T) { doctest.CheckCommands(t, rootCommand) }

func TestDocs_Settings(t *testing.T) {
	c := defaults()
	flags := pflag.NewFlagSet("vtopd", pflag.ContinueOnError)
	flags.SortFlags = false
	bindFlags(flags, &c)
	rows := [][]string{{"setting", "default", "meaning"}}
	flags.VisitAll(func(f *pflag.Flag) {
		value := "`" + f.DefValue + "`"
		switch {
		case f.Hidden:
			return
		case f.Name == "node-id":
			value = "the host name"
		case f.DefValue == "" || f.DefValue == "[]":
			value = "–"
		}
		rows = append(rows, []string{"`--" + f.Name + "`", value, f.Usage})
	})
	doctest.Table(t, doctest.Reference, "settings", rows)
}

// Each example of the security page extends the configuration of the install page, and may change its mechanisms.
func TestDocs_ConfigurationLoads(t *testing.T) {
	base := strings.Join(doctest.Blocks(t, "docs/install.md", "toml"), "")
	base = strings.Replace(base, "THE-GOSSIP-KEY", strings.Repeat("A", 32), 1)
	for _, more := range append(doctest.Blocks(t, "docs/security.md", "toml"), "") {
		base := base
		if key := "kafka-sasl-mechanisms ="; strings.Contains(more, key) {
			base = strings.Replace(base, key, "# "+key, 1)
		}
		file := filepath.Join(t.TempDir(), "vtopd.toml")
		if err := os.WriteFile(file, []byte(base+more), 0o600); err != nil {
			t.Fatal(err)
		}
		if c, err := loadArgs(t, nil, "--config", file); err != nil || c.Name != "n1" {
			t.Errorf("node %q, error %v:\n%s", c.Name, err, base+more)
		}
	}
}
