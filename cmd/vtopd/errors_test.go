package main

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// execute runs vtopd in this process and returns its standard output.
func execute(t *testing.T, args string) (string, error) {
	t.Helper()
	var out strings.Builder
	cmd := rootCommand()
	cmd.SetOut(&out)
	cmd.SetArgs(strings.Fields(args))
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

// These are the mistakes of an operator's first day. Each error names the value, its source, and the remedy.
func TestErrors_Text(t *testing.T) {
	for name, c := range map[string]struct{ args, env, file, want string }{
		"a mistyped command": {args: "dve", want: `unknown command "dve" for "vtopd"; did you mean dev?`},
		"a mistyped flag":    {args: "--datadir x", want: "unknown flag: --datadir; did you mean --data-dir?"},
		"a mistyped flag of a subcommand": {args: "dev --portbase 1",
			want: "unknown flag: --portbase; did you mean --port-base?"},
		"a port base that is too high": {args: "dev --port-base 65000", want: "--port-base 65000: want 1 to 64785, or 0 for free ports"},
		"a mistyped setting next to a secret": {file: "gossip-key = 'secret'\ndata_dir = 'x'",
			want: `vtopd.toml:2: unknown setting "data_dir"; did you mean data-dir?`},
		"a malformed value in the file": {file: "\n\nlease-time = 'soon'",
			want: `vtopd.toml:3: duration "soon": want a form like 500ms, 10s, 2m, 1h30m or 7d`},
		"a size that is not a string": {file: "join = [\n'a:1']\nscrub-rate = true\nrack = 'a'",
			want: `vtopd.toml:3: rate "true": want a form like 50MB/s or 50MiB/s, in bytes per second`},
		"a number instead of a list": {file: "join = 1",
			want: "vtopd.toml:1: join has the wrong type: want a list of strings"},
		"a number instead of a string": {file: "rack = 1",
			want: "vtopd.toml:1: rack has the wrong type: want a string in quotes"},
		"a setting that is given twice": {file: "rack = 'a'\nrack = 'b'",
			want: "vtopd.toml:2: key rack is already defined"},
		"a table": {file: "[zzz]\nrack = 'a'", want: `vtopd.toml:1: unknown setting "zzz"; see vtopd --help`},
		"an invalid value in the file": {file: "# log-format = 'text'\nlog-format = 'xml'",
			want: `--log-format "xml": want text or json (log-format is set in vtopd.toml:2)`},
		"a variable overrides the file": {env: "VTOP_LOG_FORMAT=xml", file: "log-format = 'json'",
			want: `--log-format "xml": want text or json (log-format is set in environment variable VTOP_LOG_FORMAT)`},
		"a flag overrides both": {args: "--log-format xml", env: "VTOP_LOG_FORMAT=json", file: "log-format = 'json'",
			want: `--log-format "xml": want text or json`},
		"a malformed variable": {env: "VTOP_SCRUB_RATE=fast",
			want: `--scrub-rate: rate "fast": want a form like 50MB/s or 50MiB/s, in bytes per second ` +
				`(scrub-rate is set in environment variable VTOP_SCRUB_RATE)`},
		"two sources conflict": {env: "VTOP_RAFT_HEARTBEAT=2s", file: "lease-time = '9s'",
			want: "--lease-time 9s must be at least nine times --raft-heartbeat 2s, or leases expire during a Raft election " +
				"(lease-time is set in vtopd.toml:1; raft-heartbeat is set in environment variable VTOP_RAFT_HEARTBEAT)"},
		"the file is missing": {env: "VTOP_CONFIG=none.toml",
			want: "--config: open none.toml: no such file or directory (config is set in environment variable VTOP_CONFIG)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("VTOP_NODE_ID", "n1")
			if variable, value, ok := strings.Cut(c.env, "="); ok {
				t.Setenv(variable, value)
			}
			if !strings.HasPrefix(c.args, "dev") {
				c.args += " --check-config"
			}
			if c.file != "" {
				if err := os.WriteFile("vtopd.toml", []byte(c.file), 0o600); err != nil {
					t.Fatal(err)
				}
				c.args += " --config vtopd.toml"
			}
			if _, err := execute(t, c.args); !errors.Is(err, errUsage) || err.Error() != "usage: "+c.want {
				t.Errorf("\n got %v\nwant usage: %s", err, c.want)
			}
		})
	}
}

func TestCheckConfig_ReadsCertificatesAndWritesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("VTOP_VERSION", "1.2.3")         // common in container images, and not a setting
	t.Setenv("VTOPCTL_TLS_CERT", "alice.crt") // belongs to vtopctl
	out, err := execute(t, "--check-config --node-id n1")
	if err != nil || out != "configuration is valid: node n1, data directory ./vtop-data\n" {
		t.Errorf("got %q, %v", out, err)
	}
	if files, err := os.ReadDir("."); err != nil || len(files) > 0 {
		t.Errorf("created %v, %v", files, err)
	}
	t.Setenv("VTOP_KAFKA_TLS_CERT", "none.crt")
	_, err = execute(t, "--check-config --node-id n1 --kafka-tls-key none.key")
	if !errors.Is(err, errUsage) || !strings.Contains(err.Error(), "VTOP_KAFKA_TLS_CERT") {
		t.Errorf("with a missing certificate: %v", err)
	}
}

func TestVersion_IsPrinted(t *testing.T) {
	if out, err := execute(t, "--version"); err != nil || !strings.HasPrefix(out, "vtopd version ") {
		t.Errorf("got %q, %v", out, err)
	}
}

func TestCheckConfig_WarnsOfAnOpenKafkaPort(t *testing.T) {
	const public = "--kafka-addr 0.0.0.0:9092 --kafka-advertise n1:9092"
	for flags, want := range map[string]bool{
		"": false, public + " --kafka-allow-anonymous": true, public + " --kafka-sasl-mechanisms SCRAM-SHA-512": false,
	} {
		var stderr strings.Builder
		cmd := rootCommand()
		cmd.SetErr(&stderr)
		cmd.SetArgs(strings.Fields("--check-config --node-id n1 " + flags))
		if err := cmd.Execute(); err != nil || strings.Contains(stderr.String(), "without authentication") != want {
			t.Errorf("with %q: %v, %q; want a warning: %t", flags, err, &stderr, want)
		}
	}
}
