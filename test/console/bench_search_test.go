//go:build cluster

package console

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

const searchedRecords = 500_000

// events returns JSON objects of about 1,000 bytes. They have all letters and both words of the searched text.
func events() (out [][]byte) {
	random := rand.New(rand.NewPCG(1, 2))
	words := strings.Fields("payment accepted refused order shipped customer address total price currency status " +
		"pending warehouse item quantity Berlin Lisbon Osaka express standard")
	word := func() string { return words[random.IntN(len(words))] }
	for range 5000 {
		value := fmt.Appendf(nil, `{"id":"%016x"`, random.Uint64())
		for len(value) < 970 {
			value = fmt.Appendf(value, `,"%s":{"%s":"%s","%s":%d}`, word(), word(), word(), word(), random.IntN(1e6))
		}
		out = append(out, append(value, '}'))
	}
	return out
}

// fill writes the records of a topic. The first and the last have the key "edge".
func fill(b *testing.B, c *harness.Cluster, topic string, codec kgo.CompressionCodec) {
	writer, values := connect(b, c, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec)), events()
	defer writer.Close()
	for i := range searchedRecords {
		key := strconv.Itoa(i)
		if i == 0 || i == searchedRecords-1 {
			key = "edge"
		}
		writer.Produce(b.Context(), kgo.KeySliceRecord([]byte(key), values[i%len(values)]), nil)
	}
	must(b, writer.Flush(b.Context()))
}

// consume returns how long a new consumer with the default settings takes to receive the records and ignore them.
func consume(b *testing.B, c *harness.Cluster, topic string) time.Duration {
	began, reader := time.Now(), connect(b, c, kgo.ConsumeTopics(topic))
	defer reader.Close()
	for n := 0; n < searchedRecords; {
		fetches := reader.PollFetches(b.Context())
		must(b, fetches.Err())
		n += fetches.NumRecords()
	}
	return time.Since(began)
}

// BenchmarkConsoleSearch compares searches of 500 MB with a franz-go consumer of the same records.
func BenchmarkConsoleSearch(b *testing.B) {
	const none = "no match in 500,000 records"
	c := harness.Start(b, harness.Options{Nodes: 3})
	v := newVisitor(b, c)
	for _, topic := range []struct {
		name, ranges string
		codec        kgo.CompressionCodec
	}{{"three", "3", kgo.NoCompression()}, {"one", "1", kgo.NoCompression()}, {"snappy", "3", kgo.SnappyCompression()}} {
		b.Run(topic.name, func(b *testing.B) {
			ctl(b, c, "", "topic", "create", topic.name, "--ranges", topic.ranges, "--replicas", "1")
			defer ctl(b, c, "", "topic", "delete", topic.name, "--yes")
			fill(b, c, topic.name, topic.codec)
			consume(b, c, topic.name)
			for _, search := range [][3]string{{"start", "text=payment+refused&from=start", none},
				{"end", "text=payment+refused", none}, {"anycase", "text=payment+refused&anycase=on", none},
				{"key", "key=edge", `"2 records"`}} {
				b.Run(search[0], func(b *testing.B) {
					v.b = b
					compare(v, c, topic.name, search[1], search[2])
				})
			}
		})
	}
	memory, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", v.pid))
	must(b, err)
	fmt.Printf("the console's %s\n", regexp.MustCompile(`VmHWM:.*`).Find(memory))
}

// compare reports the search's share of the consumer's rate, whose aim is 0.8. They take turns, seven times.
func compare(v *visitor, c *harness.Cluster, topic, search, want string) {
	var plain []time.Duration
	var ratios []float64
	for i := range 7 {
		plain = append(plain, consume(v.b, c, topic))
		ratios = append(ratios, float64(plain[i])/float64(v.get("/records/stream?topic="+topic+"&"+search, want)))
	}
	slices.Sort(ratios)
	v.b.ReportMetric(0, "ns/op")
	v.b.ReportMetric(median(plain).Seconds(), "consumer-s")
	v.b.ReportMetric(ratios[0], "ratio-least")
	v.b.ReportMetric(ratios[3], "ratio-median")
	v.b.ReportMetric(ratios[6], "ratio-most")
}
