package main

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// typed has for each type of flag a clean value, and forms that must give the same settings.
var typed = map[string][]string{
	"stringArray": {"1:a=b,c,2:d=e", " 1:a=b,c , 2:d=e ", "“1:a=b,c,2:d=e”"},
	"string":      {"x1", "x1 ", "\u00a0x1\r", `"x1"`, "“x1”"},
	"stringSlice": {"a,b", "a, b ", "a,b,\r", `["a", "b"]`},
	"bool":        {"false", "No", "off\r"},
	"int":         {"1000", "1,000", " 01000"},
	"duration":    {"168h", "7d", "1 week ", "P7D"},
	"size":        {"1500000", "1.5MB", "1.5\u00a0mb\r", "1,500,000"},
	"rate":        {"50000000", "50MB/s", "50 MB"},
}

func eachSetting(do func(*pflag.Flag)) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	bindFlags(flags, new(config))
	flags.VisitAll(func(f *pflag.Flag) {
		if isSetting(f.Name) {
			do(f)
		}
	})
}

// merged returns the settings without validating them.
func merged(variable, value string, args ...string) (config, error) {
	c := defaults()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	bindFlags(flags, &c)
	err := flags.Parse(args)
	if err == nil {
		err = merge(flags, &c, func(name string) (string, bool) {
			if name != variable {
				return "", false
			}
			return value, true
		})
	}
	c.sources = nil
	return c, err
}

func writePrivate(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Every setting reads every form of its type, as a flag, as a variable and in the file.
func TestSettings_AllReadWhatPeopleType(t *testing.T) {
	t.Chdir(t.TempDir())
	eachSetting(func(f *pflag.Flag) {
		forms := typed[strings.TrimRight(f.Value.Type(), "0123456789")]
		if forms == nil {
			t.Fatalf("--%s has the type %s: add it to the table", f.Name, f.Value.Type())
		}
		if strings.Contains(f.Usage, "bytes per second") != (f.Value.Type() == "rate") {
			t.Errorf("--%s has the type %s, but its help is %q", f.Name, f.Value.Type(), f.Usage)
		}
		if f.Hidden {
			return // it would print a warning
		}
		want, err := merged("", "", "--"+f.Name+"="+forms[0])
		for _, form := range forms[1:] {
			writePrivate(t, "vtopd.toml", fmt.Sprintf("%s = %+q", f.Name, form))
			flag, flagErr := merged("", "", "--"+f.Name+"="+form)
			variable, variableErr := merged(cli.Variable(variablePrefix, f.Name), form)
			file, fileErr := merged("VTOP_CONFIG", "vtopd.toml\r")
			if err := errors.Join(err, flagErr, variableErr, fileErr); err != nil ||
				!reflect.DeepEqual([]config{flag, variable, file}, []config{want, want, want}) {
				t.Errorf("%s=%q differs from %q: %v", f.Name, form, forms[0], err)
			}
		}
		if _, err := merged("", "", "--"+f.Name+"=1,5GB"); slices.Contains([]string{"size", "rate"}, f.Value.Type()) &&
			(err == nil || !strings.Contains(err.Error(), "comma")) {
			t.Errorf("--%s 1,5GB: %v", f.Name, err)
		}
	})
}

func TestSettings_EveryAddressIsChecked(t *testing.T) {
	eachSetting(func(f *pflag.Flag) {
		listens := strings.HasSuffix(f.Name, "-addr")
		if !listens && !strings.HasSuffix(f.Name, "-advertise") && f.Name != "join" {
			return
		}
		for address, cause := range map[string]string{"localhost:9092 ": "", "0.0.0.0:9092": "wildcard",
			"[::]:9092": "wildcard", "tcp://localhost:1": "without", "localhost:90 92": "", "::1:9092x": "brackets"} {
			_, err := loadArgs(t, nil, "--"+f.Name, address)
			if address == "localhost:90 92" && f.Name != "join" { // two addresses, of which the second has the default port
				cause = "address"
			}
			if (err == nil) != (cause == "") || err != nil && !strings.Contains(err.Error(), cause) {
				t.Errorf("--%s %q: got %v, want %q", f.Name, address, err, cause)
			}
		}
	})
	if c, err := loadArgs(t, nil, "--join", "A:1 B:2"); err != nil || !slices.Equal(c.Join, []string{"A:1", "B:2"}) {
		t.Errorf("got %q, %v", c.Join, err)
	}
}

func TestVariables_EveryMistypedOneIsNamed(t *testing.T) {
	warnings := func(environ ...string) string {
		var log strings.Builder
		warnOfStrayVariables(hclog.New(&hclog.LoggerOptions{Output: &log}), environ)
		return log.String()
	}
	eachSetting(func(f *pflag.Flag) {
		name := cli.Variable(variablePrefix, f.Name)
		for _, typo := range []string{name[:len(name)-1], name + "S", strings.ToLower(name), "VTOPD" + name[4:],
			"\ufeff" + name, "VTOP_NODE_" + name[5:]} {
			_, hint, _ := strings.Cut(warnings(name+"=x", typo+"=secret"), "did you mean")
			if !strings.Contains(hint, name) || strings.Contains(hint, "secret") {
				t.Errorf("%s: got %q", typo, hint)
			}
		}
	})
	if got := warnings("VTOP_VERSION=1", "VTOP_CONFIG=x", "VTOPCTL_ENDPOINT=x", "VTOP_SERVICE_HOST=10.0.0.1", "VTOPS=1",
		"VTOP_PORT=tcp://10.0.0.1:9092", "VTOP_KAFKA_PORT_9092_TCP_ADDR=10.0.0.1", "VTOP_SERVICE_PORT_KAFKA=1"); got != "" {
		t.Errorf("warned of the variables of others: %s", got)
	}
	t.Setenv("VTOP_KAFKA_SASL_MECHANISM", "PLAIN")
	var out strings.Builder
	cmd := rootCommand()
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs([]string{"--check-config", "--node-id", "n1", "--log-level", "error"})
	if err := cmd.Execute(); err != nil || !strings.Contains(out.String(), "did you mean VTOP_KAFKA_SASL_MECHANISMS?") {
		t.Errorf("--check-config: %v: %s", err, &out)
	}
}

func TestFile_AsPeopleSaveIt(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, text := range []string{"\ufeffrack = \"a\"\r\n", "rack\u00a0= “a” # it’s here\n", "rack = ‘a’",
		"\xff\xfer\x00a\x00c\x00k\x00=\x00'\x00a\x00'\x00\r\x00\n\x00"} {
		writePrivate(t, "vtopd.toml", text)
		if c, err := loadArgs(t, nil, "--config", "vtopd.toml"); err != nil || c.Rack != "a" {
			t.Errorf("%q: got %q, %v", text, c.Rack, err)
		}
	}
	for line, want := range map[string]string{
		"node-id = n1": `needs quotes: write node-id = "VALUE"`, "lease-time = 10s": "needs quotes",
		"gossip-key = c2VjcmV0": "needs quotes", "peer-addr = 10.0.0.1:9640": "needs quotes", "join = [a:1]": "each item",
		"rack: a": `want "="`, "--rack=a": "without dashes", "VTOP_RACK=a": "environment variable", "rack =": "no value",
		"audit-topic = True": "lower case", `data-dir = "C:\data"`: "backslash", `rack = "a`: "closing quote",
		`join = "a:1", "b:2"`: "write a list", "; note": "begin with #", "# gr\xfc\xdfe": "save the file as UTF-8",
		"disk-reserve = 1.000": "with its unit", "lease-time = 10": "unit is missing",
	} {
		writePrivate(t, "vtopd.toml", "# vtopd\n"+line+"\n")
		_, err := loadArgs(t, nil, "--config", "vtopd.toml")
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "vtopd.toml:2: ") || !strings.Contains(got, want) ||
			strings.Contains(got, "c2VjcmV0") {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
}

func FuzzDecodeTOML(f *testing.F) {
	f.Add([]byte("rack = “a”\njoin = [\n'a:1']\nnode-id = n1"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if _, repaired, err := configfile.DecodeTOML("f", text); err == nil && len(repaired) > len(text) {
			t.Errorf("%q has grown to %q", text, repaired)
		}
	})
}

func TestCheckConfig_FindsACertificateThatLacksTheAdvertisedName(t *testing.T) {
	t.Chdir(t.TempDir())
	ca, err := tlsid.NewAuthority("ca", time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	check := func(role tlsid.Role, advertised, want string) {
		t.Helper()
		cert, key, _ := ca.Issue(tlsid.Request{Subject: tlsid.Subject{Role: role, Name: "n1"}, Valid: time.Hour,
			Hosts: []string{"*.example.com", "10.0.0.1"}}, time.Now())
		writePrivate(t, "n1.pem", "\ufeff"+string(cert)+string(key))
		_, err := execute(t, "--check-config --node-id n1 --kafka-tls-cert n1.pem --kafka-tls-key n1.pem --kafka-advertise "+
			advertised)
		if (err == nil) != (want == "") || err != nil && (!errors.Is(err, errUsage) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", advertised, err, want)
		}
	}
	check(tlsid.Node, "k1.example.com:9092", "")
	check(tlsid.Node, "10.0.0.1:9092", "")
	check(tlsid.Node, "k1:9092", "lacks the advertised name k1 (it is for *.example.com, 10.0.0.1)")
	check(tlsid.Operator, "10.0.0.1:9092", "not a server's certificate")
}

func TestLog_HasNoControlCharacters(t *testing.T) {
	const hostile = "a\x1b[2J\u009b\u202e\rb"
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		log, flush := node.Logs{Level: "info", Format: format}.Open(&out)
		log.Info(hostile, "client", hostile, "error", errors.New(hostile+"\nforged"))
		flush()
		node.Logs{Format: format}.Audit(&out).Info("change", "principal", hostile)
		if strings.ContainsAny(out.String(), "\x1b\u009b\u202e\r") || strings.Contains(out.String(), "\nforged") {
			t.Errorf("%s: %q", format, &out)
		}
	}
}
