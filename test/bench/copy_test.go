//go:build cluster

package bench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

// copyScripts copy the topic $FROM to $TO.
var copyScripts = []struct{ name, script string }{
	{"kcat | kcat", `kcat -b $BROKERS -C -e -q -X fetch.wait.max.ms=10 -X queued.min.messages=10000000 ` +
		`-X queued.max.messages.kbytes=2000000 -K : -t $FROM | kcat -b $BROKERS -P -K : -t $TO`},
	{"topic copy", `$CTL topic copy $FROM $TO`},
	{"consume | produce", `$CTL topic consume $FROM -o json | $CTL topic produce $TO`},
}

// BenchmarkCopy copies records of 100 bytes in 6 ranges, in alternating turns. It prints the medians of the rates, of
// their ratios to kcat's, and of the memory of the largest process. kcat gets a queue that never fills, because it
// would otherwise pause for a second each time. The time of topic copy includes its comparison.
func BenchmarkCopy(b *testing.B) {
	for range b.N {
		c := harness.Start(b, harness.Options{Nodes: 3})
		copyTurns(b, c, 1_000_000, 5)
		copyTurns(b, c, 5_000_000, 1)
	}
}

func copyTurns(b *testing.B, c *harness.Cluster, records, turns int) {
	peak := filepath.Join(b.TempDir(), "peak")
	// fill creates a topic, runs a script that writes all records to it, and returns the rate and the MiB of memory.
	fill := func(topic, script string) (rate, memory float64) {
		c.MustCtl("topic", "create", topic, "--ranges", "6")
		for index := range int32(6) {
			c.Holder(topic, index)
		}
		cmd := exec.CommandContext(b.Context(), "time", "-f", "%M", "-o", peak, "bash", "-o", "pipefail", "-c", script)
		cmd.Env = append(os.Environ(), "CTL="+harness.Binary(b, "vtopctl"), "VTOPCTL_ENDPOINT="+c.Nodes[0].Admin,
			"BROKERS="+strings.Join(c.Bootstrap(), ","), "FROM=source", "TO="+topic)
		began := time.Now()
		out, err := cmd.CombinedOutput()
		rate = float64(records) / time.Since(began).Seconds()
		text, _ := os.ReadFile(peak) // an empty text fails in the next line
		kib, parseErr := strconv.ParseFloat(strings.TrimSpace(string(text)), 64)
		if err := errors.Join(err, parseErr); err != nil {
			b.Fatalf("%s: %v: %s", script, err, out)
		}
		if got := c.MustCtl("topic", "describe", topic); !strings.Contains(got, fmt.Sprintf(" %d records", records)) {
			b.Fatalf("%s has not written %d records:\n%s", script, records, got)
		}
		return rate, kib / 1024
	}
	fill("source", fmt.Sprintf(`seq %d | awk '{printf "%%d:%%0100d\n", $1, $1}' | kcat -b $BROKERS -P -K : -t $TO`, records))
	defer c.MustCtl("topic", "delete", "source")
	rates, memories := make([][]float64, len(copyScripts)), make([][]float64, len(copyScripts))
	for step := range turns * len(copyScripts) {
		i, topic := (step+step/len(copyScripts))%len(copyScripts), fmt.Sprint("copy-", records, "-", step)
		rate, memory := fill(topic, copyScripts[i].script)
		rates[i], memories[i] = append(rates[i], rate), append(memories[i], memory)
		c.MustCtl("topic", "delete", topic)
	}
	for i, s := range copyScripts {
		var ratios []float64
		for turn, rate := range rates[i] {
			ratios = append(ratios, rate/rates[0][turn])
		}
		fmt.Printf("%d records, %-17s %7.0f a second, ratio %.2f (%.2f to %.2f), %.0f MiB\n", records, s.name,
			measure.Median(rates[i]), measure.Median(ratios), slices.Min(ratios), slices.Max(ratios),
			measure.Median(memories[i]))
	}
}
