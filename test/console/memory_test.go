//go:build cluster

package console

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/cookiejar"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

// storeBatch creates a topic with one batch, as it is.
func storeBatch(t *testing.T, c *harness.Cluster, topic string, codec batch.Codec, r batch.Record) {
	t.Helper()
	ctl(t, c, "", "topic", "create", topic, "--ranges", "1", "--config", "max.message.bytes=64MiB")
	ctl(t, c, "", "topic", "consume", topic) // until it has a leader
	req := harness.ProduceRequest(topic, 0, -1, 0)
	req.Topics[0].Partitions[0].Records = batch.Build(batch.Spec{Codec: codec, Records: []batch.Record{r}})
	resp, err := harness.DialRaw(t, c.Nodes[0].Kafka).Ask(req, 0)
	must(t, err)
	code, _, err := harness.Produced(resp)
	must(t, err)
	must(t, kerr.ErrorForCode(code))
}

// Each case runs as many requests at a time as the console admits.
func TestConsole_LargeRecordsTakeTurnsInMemory(t *testing.T) {
	const readers, limitKiB = 16, 700 << 10
	c := harness.Start(t, harness.Options{Nodes: 1})
	noise := make([]byte, 60<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	text := append(bytes.Repeat([]byte(`\u00e4bcde`), 10_000_000), `M\u00fcller`...)
	storeBatch(t, c, "zstd", batch.CodecZstd, batch.Record{Value: text})
	storeBatch(t, c, "snappy", batch.CodecSnappy, batch.Record{Value: text})
	storeBatch(t, c, "plain", batch.CodecNone, batch.Record{Value: noise})
	storeBatch(t, c, "headers", batch.CodecZstd, batch.Record{Headers: make([]batch.Header, 3_000_000)})
	cmd := c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")
	link := start(t, cmd)
	jar, _ := cookiejar.New(nil) // fails only for options
	get := func(path string) string {
		resp, err := (&http.Client{Jar: jar}).Get("http://" + link.Host + path)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		var page strings.Builder
		n, _ := io.CopyN(&page, resp.Body, 1<<20) // most pages are shorter
		rest, err := io.Copy(io.Discard, resp.Body)
		return fmt.Sprintf("%s: %d MB, %v", &page, (n+rest)/1e6, err)
	}
	get(link.RequestURI())
	const first = "&range=0&offset=0"
	for _, read := range [][2]string{{"/records/stream?topic=zstd&text=Müller", `"1 record"`},
		{"/records/stream?topic=snappy&from=start", `topic=snappy`}, {"/records/stream?topic=plain", `"1 record"`},
		{"/records/stream?topic=headers", "3000000 headers"}, {"/record?topic=zstd" + first, "has all 95 MiB"},
		{"/records/download?topic=zstd", ": 110 MB, <nil>"}, {"/record/download?topic=plain" + first, ": 83 MB, <nil>"},
		{"/change/resend?topic=plain" + first, "is appended"}, {"/change/resend?topic=zstd" + first, "at most 64 MiB"}} {
		var all sync.WaitGroup
		for range readers {
			all.Go(func() {
				if got := get(read[0]); !strings.Contains(got, read[1]) {
					t.Errorf("%s: want %q, got: %q", read[0], read[1], got[max(0, len(got)-600):])
				}
			})
		}
		all.Wait()
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		must(t, err)
		peak, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
		if t.Logf("%s: the peak so far is %d MiB", read[0], peak>>10); err != nil || peak > limitKiB {
			t.Fatalf("the console has used %d KiB (%v), want at most %d", peak, err, limitKiB)
		}
	}
}
