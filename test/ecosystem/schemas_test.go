//go:build cluster

package ecosystem

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/registrytest"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

var pythonSerializers = program{
	name: "Serializers of confluent-kafka", scenario: runPythonSerializers,
	done: "Writes Avro, Protobuf and JSON Schema, each with references and two versions, using a fake registry. " +
		"`vtopctl` decodes the records, writes its export back, and encodes the same values, which the program reads. " +
		"The leader of a topic is killed between two halves of the input.",
}

var nodeSerializers = program{
	name: "Serializers of kafkajs", scenario: runNodeSerializers,
	done: "The same with `@kafkajs/confluent-schema-registry`. It has no decimals in Protobuf, and no exact 64-bit " +
		"integers in JSON.",
}

var schemaFormats = []string{"avro", "protobuf", "json"}

// serializers runs programs/schemas/app.py or app.js.
type serializers struct {
	registry *registrytest.Registry
	cluster  *harness.Cluster
	command  []string
	env      string
	// python is false for the JavaScript client, whose records lack some fields.
	python bool
}

func pythonApp(c *harness.Cluster) (s *serializers, packages string, err error) {
	packages, err = external.PythonPackages("programs/schemas/requirements.txt")
	return &serializers{registry: registrytest.Start(c.T), cluster: c, command: []string{"python3",
		"programs/schemas/app.py"},
		env: "PYTHONPATH=" + packages, python: true}, packages, err
}

func runPythonSerializers(r *run) {
	s, packages, err := pythonApp(r.cluster)
	r.must(err)
	r.row.version = r.version(packages, "confluent_kafka")
	s.compare(r)
}

func runNodeSerializers(r *run) {
	modules, err := external.NodeModules("programs/schemas")
	r.must(err)
	manifest, err := os.ReadFile(filepath.Join(modules, "@kafkajs/confluent-schema-registry/package.json"))
	r.must(err)
	var client struct{ Version string }
	r.must(json.Unmarshal(manifest, &client))
	r.row.version = client.Version
	s := serializers{registry: registrytest.Start(r.t), cluster: r.cluster, command: []string{"node",
		"programs/schemas/app.js"},
		env: "NODE_PATH=" + modules}
	s.compare(r)
}

// app runs the program to its end.
func (s *serializers) app(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.cluster.T.Context(), waitLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.command[0],
		append([]string{s.command[1], strings.Join(s.cluster.Bootstrap(), ","), s.registry.URL}, args...)...)
	cmd.Env = append(os.Environ(), s.env)
	return output(cmd)
}

// ctl runs vtopctl with the registry in its variable.
func (s *serializers) ctl(input string, args ...string) (string, error) {
	cmd := s.cluster.Running()[0].CtlCommand(args...)
	cmd.Stdin, cmd.Env = strings.NewReader(input), append(os.Environ(), "VTOPCTL_SCHEMA_REGISTRY="+s.registry.URL)
	return output(cmd)
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, &stderr)
	}
	return string(out), nil
}

// order returns the JSON of the value that the program builds from the same number.
func (s *serializers) order(format string, i int) string {
	version, items := i%2, []string{`{"sku":"A-0","weight":0.1}`, `{"sku":"A-1","weight":1.1}`}[:i%3]
	text := fmt.Sprintf(`{"customer":{"name":"Müller <b>\"%d\"","tier":%q},"items":[%s]`, i,
		[]string{"BASIC", "GOLD"}[version], strings.Join(items, ","))
	add := func(when bool, format string, args ...any) {
		if when {
			text += "," + fmt.Sprintf(format, args...)
		}
	}
	add(version == 1, `"channel":"app"`)
	add(s.python || format != "json", `"id":%d`, 1<<63-1-i)
	add(format == "avro" || s.python && format == "protobuf", `"total":%s12345678901234567890.%02d`, "-"[:version], i%100)
	add(format != "json", `"created":"%s.123Z","tags":{"k":"v"},"token":"AP8="`,
		time.Date(2026, 2, 14, 8, 0, i, 0, time.UTC).Format("2006-01-02T15:04:05"))
	add(format == "avro", `"note":%s,"payment":{"shop.%s":{"ref":"r"}}`, []string{"null", `"ring"`, strconv.Itoa(i)}[i%3],
		[]string{"Card", "Invoice"}[version])
	add(format == "protobuf", `%q:"r"`, []string{"card", "invoice"}[version])
	return text + "}"
}

func (s *serializers) compare(r *run) {
	const half, all = 300, 600
	for _, format := range schemaFormats {
		r.vtop.create(1, nil, format, format+"-copy", format+"-back")
	}
	writeAndDecode := func(from, to int) {
		_, err := s.app("write", strconv.Itoa(from), strconv.Itoa(to))
		r.must(err)
		for _, format := range schemaFormats {
			r.must(s.decodes(format, to))
		}
	}
	writeAndDecode(0, half)
	leader := r.leader("avro", 0)
	leader.Kill()
	writeAndDecode(half, all)
	leader.Start()
	leader.WaitReady()

	registrations := s.registry.Writes.Load()
	for _, format := range schemaFormats {
		r.must(s.decodes(format, all))
		s.writesExportBack(r, format)
		r.must(s.encodes(format, all))
	}
	if s.registry.Writes.Load() != registrations {
		r.t.Error("vtopctl has written to the registry")
	}
	_, err := s.app("read", strconv.Itoa(all))
	r.must(err)
	r.found("%d records equal in each direction; the export is written back byte for byte", all*len(schemaFormats))
}

// decodes compares the digits of numbers, and ignores the order of fields.
func (s *serializers) decodes(format string, count int) error {
	export, err := s.ctl("", "topic", "consume", format, "-o", "json")
	if err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSpace(export), "\n")
	if len(lines) != count {
		return fmt.Errorf("%s has %d records, want %d", format, len(lines), count)
	}
	for i, line := range lines {
		want := `{"value_decoded":` + s.order(format, i) + `}`
		if got := decodedValue(line); got == nil || !reflect.DeepEqual(got, decodedValue(want)) {
			return fmt.Errorf("got %s, want %s", line, want)
		} else if inHeader := s.python && i%5 == 0; inHeader != strings.Contains(line, `"value_schema_guid"`) {
			return fmt.Errorf("got %s, want a GUID: %v", line, inHeader)
		}
	}
	return nil
}

// decodedValue returns nil if the line has none.
func decodedValue(line string) map[string]any {
	var record struct {
		Value map[string]any `json:"value_decoded"`
	}
	dec := json.NewDecoder(strings.NewReader(line))
	dec.UseNumber()
	_ = dec.Decode(&record)
	return record.Value
}

func (s *serializers) writesExportBack(r *run, format string) {
	export, err := s.ctl("", "topic", "consume", format, "-o", "json")
	r.must(err)
	_, err = s.ctl(export, "topic", "produce", format+"-copy")
	r.must(err)
	original, err := r.vtop.read(format)
	r.must(err)
	copied, err := r.vtop.read(format + "-copy")
	r.must(err)
	if len(copied) != len(original) {
		r.t.Fatalf("%s: the copy has %d of %d records", format, len(copied), len(original))
	}
	for i, want := range original {
		if got := copied[i]; !sameRecord(got, want) {
			r.t.Fatalf("%s: got %+v, want %+v", format, got, want)
		}
	}
}

func sameRecord(a, b *kgo.Record) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && a.Timestamp.Equal(b.Timestamp) &&
		reflect.DeepEqual(a.Headers, b.Headers)
}

func (s *serializers) encodes(format string, count int) error {
	for version, name := range []string{"1", "latest"} {
		var input strings.Builder
		for i := version; i < count; i += 2 {
			fmt.Fprintf(&input, "%d=%s\n", i, s.order(format, i))
		}
		args := []string{"topic", "produce", format + "-back", "--key-separator==", "--schema", format + "-value",
			"--schema-version", name}
		if format == "protobuf" {
			args = append(args, "--schema-message", "Order")
		}
		if _, err := s.ctl(input.String(), args...); err != nil {
			return err
		}
	}
	return nil
}
