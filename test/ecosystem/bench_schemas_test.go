//go:build cluster

package ecosystem

import (
	"bytes"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

const (
	// The program writes distinctOrders, and their export is repeated up to the larger count.
	distinctOrders = 10_000
	fewOrders      = 100_000
	manyOrders     = 10 * fewOrders
)

// BenchmarkSchemas compares vtopctl with the deserializers of confluent-kafka. The time of vtopctl includes its start,
// fetching, and printing JSON lines. That of Python is only the time in the deserializer.
func BenchmarkSchemas(b *testing.B) {
	s, _, err := pythonApp(harness.Start(b, harness.Options{Nodes: 1}))
	must := func(out string, err error) string {
		if err != nil {
			b.Fatal(err)
		}
		return out
	}
	must("", err)
	for _, format := range schemaFormats {
		must(s.ctl("", "topic", "create", format, "--ranges", "1"))
	}
	must(s.app("write", "0", strconv.Itoa(distinctOrders)))
	for _, format := range schemaFormats {
		export := must(s.ctl("", "topic", "consume", format, "-o", "json", "--schema-registry="))
		for range manyOrders/distinctOrders - 1 {
			must(s.ctl(export, "topic", "produce", format))
		}
		b.Run(format, func(b *testing.B) {
			const filter = `--filter=.customer.name == "Müller <b>\"17\""`
			var python, decode, search, small, large []float64
			for range 3 {
				seconds, _ := strconv.ParseFloat(strings.TrimSpace(must(s.app("time", format,
					strconv.Itoa(2*distinctOrders)))), 64)
				rate := 2 * distinctOrders / seconds
				_, few := s.measure(b, format, fewOrders, fewOrders)
				decoded, many := s.measure(b, format, manyOrders, manyOrders)
				searched, _ := s.measure(b, format, fewOrders, fewOrders/distinctOrders, filter)
				python, decode, search = append(python, rate), append(decode, decoded/rate), append(search, searched/rate)
				small, large = append(small, few), append(large, many)
			}
			b.ReportMetric(0, "ns/op")
			for unit, values := range map[string][]float64{"python-records/s": python, "decode-ratio": decode,
				"filter-ratio": search, "MiB-at-100k": small, "MiB-at-1M": large} {
				b.ReportMetric(slices.Sorted(slices.Values(values))[1], unit)
			}
		})
	}
}

// measure reads the first records of a topic, and returns their number for each second, and the peak of memory in MiB.
func (s *serializers) measure(b *testing.B, topic string, records, matches int, flags ...string) (rate,
	memory float64) {
	cmd := s.cluster.Nodes[0].CtlCommand(append([]string{"topic", "consume", topic, "-o", "json", "--schema-registry",
		s.registry.URL, fmt.Sprint("--until=", records)}, flags...)...)
	// The peak that the kernel reports to a large parent includes that parent's memory.
	cmd = exec.Command("time", append([]string{"-f", "peak %M"}, cmd.Args...)...)
	var lines lineCounter
	var notes strings.Builder
	cmd.Stdout, cmd.Stderr = &lines, &notes
	began := time.Now()
	if err := cmd.Run(); err != nil || int(lines) != matches || strings.Contains(notes.String(), "note:") {
		b.Fatalf("%s: %d of %d lines, %v: %s", cmd, lines, matches, err, &notes)
	}
	rate = float64(records) / time.Since(began).Seconds()
	_, peak, _ := strings.Cut(notes.String(), "peak ")
	kib, err := strconv.ParseFloat(strings.TrimSpace(peak), 64)
	if err != nil {
		b.Fatal(err)
	}
	return rate, kib / 1024
}

type lineCounter int

func (n *lineCounter) Write(data []byte) (int, error) {
	*n += lineCounter(bytes.Count(data, []byte("\n")))
	return len(data), nil
}
