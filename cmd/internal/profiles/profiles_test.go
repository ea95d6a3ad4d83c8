package profiles

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

// twoClusters has a secure profile prod, and a plain one dev.
func twoClusters(t *testing.T, current string) Dir {
	d := Dir(t.TempDir())
	prod := &Profile{Name: "prod", ClusterID: "7f", Values: map[string]string{Endpoint: "p1", "tls-cert": "/p.crt",
		Bootstrap: "p1:9092", "kafka-user": "admin", "kafka-password-file": "/admin.txt", Registry: "http://p",
		"schema-registry-token-file": "/token"}}
	dev := &Profile{Name: "dev", ClusterID: "D", Values: map[string]string{Endpoint: "d1"}}
	if err := errors.Join(d.Save(prod), d.Save(dev), d.Use(current)); err != nil {
		t.Fatal(err)
	}
	return d
}

// command reads words such as --endpoint=p1 and VTOPCTL_ENDPOINT=p1. Nodes p1 and p2 belong to prod.
func command(line string) Command {
	flags, variables := map[string]string{}, map[string]string{}
	for word := range strings.FieldsSeq(line) {
		name, value, _ := strings.Cut(word, "=")
		if flag, ok := strings.CutPrefix(name, "--"); ok {
			flags[flag] = value
		} else {
			variables[variablePrefix+name] = value
		}
	}
	return Command{Flags: flags, Getenv: func(name string) string { return variables[name] },
		Owns: func(p *Profile, _, value string) bool { return strings.HasPrefix(value, p.Name[:1]) }}
}

// effective returns the values that a command gets: those of its flags, and their defaults.
func effective(cmd Command, c Choice) string {
	var values []string
	for _, setting := range append([]string{kafkaPassword, kafkaToken, registryPassword}, Settings...) {
		value, given := cmd.Flags[setting]
		if !given {
			value = c.Getenv(variableOf(setting))
		}
		if value != "" {
			values = append(values, value)
		}
	}
	return strings.Join(values, " ")
}

func TestChoose(t *testing.T) {
	const prod = "p1 /p.crt p1:9092 admin /admin.txt http://p /token"
	for name, c := range map[string]struct{ current, line, want, warning, err string }{
		"without a profile, variables apply": {line: "ENDPOINT=x KAFKA_USER=bob", want: "x bob"},
		"the current profile applies":        {current: "prod", want: prod},
		"--profile wins over the current":    {current: "prod", line: "--profile=dev", want: "d1"},
		"--profile wins over variables":      {line: "--profile=prod ENDPOINT=d1 KAFKA_USER=bob", want: prod},
		"forgotten variables don't fill the gaps of --profile": {want: "d1", line: "--profile=dev BOOTSTRAP=p1:9092 " +
			"TLS_CERT=/p.crt KAFKA_USER=admin KAFKA_TOKEN=t SCHEMA_REGISTRY=http://p SCHEMA_REGISTRY_PASSWORD=s"},
		"a variable has the password of a user": {line: "--profile=dev --kafka-user=bob KAFKA_PASSWORD=s", want: "s d1 bob"},
		"a flag wins over --profile, and takes its Kafka addresses away": {line: "--profile=prod --endpoint=x",
			want: "x /p.crt admin /admin.txt http://p /token"},
		"another node of the cluster keeps the profile": {current: "prod", line: "--endpoint=p2",
			want: strings.Replace(prod, "p1", "p2", 1)},
		"another cluster gets nothing of the current profile": {current: "prod", line: "--endpoint=d1", want: "d1"},
		"a variable wins over the current profile, with a warning": {current: "prod", line: "ENDPOINT=d1", want: "d1",
			warning: "VTOPCTL_ENDPOINT overrides the current profile prod"},
		"so does one for the Kafka ports": {current: "dev", line: "BOOTSTRAP=p1:9092", want: "d1 p1:9092",
			warning: "VTOPCTL_BOOTSTRAP overrides the current profile dev"},
		"other Kafka ports don't get the password": {current: "prod", line: "--bootstrap=d1:9092", want: "p1 /p.crt d1:9092"},
		"those of the cluster do": {current: "prod", line: "BOOTSTRAP=p2:9092",
			want: strings.Replace(prod, "p1:", "p2:", 1)},
		"another user does not get the password": {current: "prod", line: "--kafka-user=bob",
			want: "p1 /p.crt p1:9092 bob http://p /token"},
		"the same user does": {current: "prod", line: "KAFKA_USER=admin", want: prod},
		"another registry does not get the token": {current: "prod", line: "--schema-registry=http://x",
			want: "p1 /p.crt p1:9092 admin /admin.txt http://x"},
		"a shell has its own current profile": {current: "prod", line: "PROFILE=dev", want: "d1"},
		"two variables contradict each other": {line: "PROFILE=dev ENDPOINT=p1", err: "contradicts VTOPCTL_ENDPOINT"},
		"an empty --profile is no default":    {current: "prod", line: "--profile=", err: "--profile is empty"},
		"a typo is no default":                {current: "prod", line: "--profile=dve", err: "has dev and prod"},
		"nor is it in the variable":           {current: "prod", line: "PROFILE=dve ENDPOINT=d1", err: "not found"},
		"a name is no path":                   {line: "--profile=../prod", err: "want 1 to 63 letters"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := command(c.line)
			choice, err := twoClusters(t, c.current).Choose(cmd)
			if (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Fatalf("error %v, want %q", err, c.err)
			}
			if got := effective(cmd, choice); err == nil && got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if (choice.Warning == "") != (c.warning == "") || !strings.HasPrefix(choice.Warning, c.warning) {
				t.Errorf("warning %q, want %q", choice.Warning, c.warning)
			}
		})
	}
}

func TestChoose_AnAddressThatKeepsTheProfileMustLeadToItsCluster(t *testing.T) {
	for line, want := range map[string]string{"": "7f,7f", "ENDPOINT=p1": "7f,7f",
		"--endpoint=p2 --bootstrap=p2:9092": "7f,7f",
		"--bootstrap=x":                     "7f,", "--endpoint=x": ",",
		"--profile=prod --endpoint=x": "7f,7f", "--profile=prod --bootstrap=x": "7f,7f"} {
		c, err := twoClusters(t, "prod").Choose(command(line))
		if got := c.ClusterID(Endpoint) + "," + c.ClusterID(Bootstrap); err != nil || got != want {
			t.Errorf("%q: got %q (%v), want %q", line, got, err, want)
		}
	}
}

// A current profile that is gone must not aim commands at the default endpoint.
func TestChoose_RefusesAMissingCurrentProfileUnlessAnEndpointIsNamed(t *testing.T) {
	d := twoClusters(t, "prod")
	if err := os.Remove(d.File("prod")); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Choose(command("")); !errors.Is(err, ErrNotFound) {
		t.Errorf("got %v, want not found", err)
	}
	if c, err := d.Choose(command("--endpoint=x")); err != nil || c.Profile != nil || c.Warning == "" {
		t.Errorf("got %+v, %v; want no profile, and a warning", c, err)
	}
}

func TestLoad_FilesAsPeopleSaveThem(t *testing.T) {
	const text = "# staging\nendpoint = [\"a\", \"b\"]\nkafka-tls = true\ntls-ca = \"certs/ca.crt\"\n"
	wide := "\xff\xfe"
	for _, unit := range utf16.Encode([]rune(text)) {
		wide += string([]byte{byte(unit), byte(unit >> 8)})
	}
	d := Dir(t.TempDir())
	load := func(contents string) (*Profile, error) {
		if err := os.WriteFile(d.File("p"), []byte(contents), 0o600); err != nil {
			t.Fatal(err)
		}
		return d.Load("p")
	}
	want := map[string]string{Endpoint: "a,b", kafkaTLS: "true", "tls-ca": filepath.Join(string(d), "certs/ca.crt")}
	for _, saved := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), wide} {
		if p, err := load(saved); err != nil || !maps.Equal(p.Values, want) {
			t.Errorf("%q: got %+v, %v", saved, p, err)
		}
	}
	for contents, cause := range map[string]string{
		"":                                       "names no cluster",
		"endpoint = 9642":                        "want a text in quotes",
		"endpiont = 'a'":                         `unknown setting "endpiont"`,
		text + "kafka-password = 'hunter2'":      "set kafka-password-file",
		text + "schema-registry = 'u:hunter2@r'": "has no secrets",
	} {
		if _, err := load(contents); err == nil || !strings.Contains(err.Error(), cause) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q without the secret", contents, err, cause)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("endpoint = 'a'\ncluster-id = 'x'\nkafka-tls = 'yes'\ntls-ca = '../ca.crt'")
	f.Add("bootstrap = ['a', 'b']\n[table]\nx = 1")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := decode("p", "/absent/p.toml", []byte(text))
		if err != nil {
			return
		}
		data, err := p.encode()
		if err != nil {
			t.Fatal(err)
		}
		if again, err := decode("p", "/absent/p.toml", data); err != nil || !reflect.DeepEqual(p, again) {
			t.Errorf("%+v became %+v, %v", p, again, err)
		}
	})
}
