//go:build cluster

package cluster

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func (d daily) produce() {
	d.want(1, "add --create", "a\n", "topic produce text")
	d.want(0, "wrote 2 records to text/0 at offsets 0 to 1", "a\n\n", "topic produce text --create")
	file := filepath.Join(d.t.TempDir(), "prices.txt")
	d.ok(os.WriteFile(file, []byte("\xef\xbb\xbfapple\t3\r\npear\t\r\n"), 0o600))
	d.want(0, `"records": 2`, "", `topic produce text -K \t --tombstone -H from=file -z zstd -o json --file `+file)
	d.want(0, "", "", "topic produce text --key apple --tombstone --value=")
	d.want(0, "", "\xff\r\n", "topic produce text --format raw")
	d.want(2, "wrote 1 record .*\nvtopctl: line 2: .*does not fit", "b\n"+strings.Repeat("x", 2<<20)+"\nnever\n",
		"topic produce text")
	var got []string
	d.read("text", 7, func(r *kgo.Record) {
		got = append(got, fmt.Sprintf("%q=%q%s %t", r.Key, r.Value, r.Headers, r.Value == nil))
	})
	if want := []string{`""="a"[] false`, `""=""[] false`, `"apple"="3"[{from file}] false`, `"pear"=""[{from file}] true`,
		`"apple"=""[] true`, `""="\xff\r\n"[] false`, `""="b"[] false`}; !slices.Equal(got, want) {
		d.t.Errorf("got %q, want %q", got, want)
	}
	d.want(0, `(?s)apple +3  \[from=file\].*pear +\(tombstone\).*"\\xff\\r\\n".* b\n\z`, "", "topic consume text")

	d.want(0, `(?s)\Aa\n\n3\n\n\n.\r\n\nb\n\z`, "", "topic consume text -o raw")

	d.topic("large", 2, "--config", "max.message.bytes=8MB")
	line := strings.Repeat("long", 1<<20) + "\n"
	d.want(0, "large/1 at offset 0", line, "topic produce large --partition 1")
	if d.want(0, "", "", "topic consume large/1 -o raw") != line {
		d.t.Error("the long line has changed")
	}
	d.want(1, "ranges 0 to 1", "a\n", "topic produce large/2")
}

func (d daily) consume() {
	d.topic("events", 2)
	d.want(0, `\Ano records\n\z`, "", "topic consume events")
	d.values("", "events --last 3")
	d.want(1, `topic "absent" not found`, "", "topic consume absent")
	// Record n is in range n%2, and was written n minutes after the start.
	start, lines := time.Date(2026, 2, 14, 8, 0, 0, 0, time.UTC), ""
	for n := range 10 {
		lines += fmt.Sprintf(
			`{"range":%d,"timestamp":%d,"key":"k%d","value":"v%d","headers":[{"key":"h","value":"%d"}]}`+"\n",
			n%2, start.Add(time.Duration(n)*time.Minute).UnixMilli(), n%3, n, n/5)
	}
	d.want(0, "10 records to 2 ranges", lines, "topic produce events --format json")
	for args, want := range map[string]string{
		"/0": "v0 v2 v4 v6 v8", " --last 3": "v7 v8 v9", " --last 2 --key k1": "v4 v7", "/1 --offset -2": "v7 v9",
		"/1 --from 1 --until 3": "v3 v5", "/1 --offset 4:": "v9", " -p 0 -n 2": "v0 v2", " --from end": "",
		"/0 --from 2026-02-14T08:03:00Z --until 2026-02-14T08:08:00Z": "v4 v6", " --from -1h": "",
		" --last 2 --until 2026-02-14T08:05:00Z": "v3 v4", "/1 --header h=0": "v1 v3", " --header other": "",
		" --grep V7 -i": "v7", "/0 --regex ^v[4-6]$": "v4 v6", "/0 --follow --until 2": "v0 v2",
	} {
		d.values(want, "events"+args)
	}
	d.want(0, "no match in 10 records", "", "topic consume events --key nobody")
	d.want(1, "ends at offset 5", "", "topic consume events --from 6")
	d.want(2, "write @1771056000000", "", "topic consume events --from 1771056000000")
}

func (d daily) follow() {
	d.topic("live", 1)
	reader := d.start(d.command("topic consume live --follow"))
	producer := d.command("topic produce live")
	in, err := producer.StdinPipe()
	d.ok(err)
	writer := d.start(producer)
	fmt.Fprintln(in, "first")
	reader.prints("first")
	if out := writer.interrupt(130); !strings.Contains(out, "wrote 1 record") {
		d.t.Errorf("after Ctrl-C: %s", out)
	}
	d.want(0, "2 ranges", "", "topic alter live --partitions 2")
	d.want(3, "can't be removed", "", "topic alter live --ranges 1")
	d.eventually("wrote 1", "topic produce live/1 --value second")
	reader.prints("second")
	reader.interrupt(0)

	d.want(0, "", strings.Repeat("more than a pipe holds\n", 20_000), "topic produce live/0")
	consumer := d.command("topic consume live --follow --group head")
	out, err := consumer.StdoutPipe()
	d.ok(err)
	head := d.start(consumer)
	_, err = bufio.NewReader(out).ReadString('\n')
	d.ok(err)
	d.ok(out.Close())
	if text := head.ends(0); !strings.Contains(text, "committed only 0 records") {
		d.t.Errorf("after the pipe was closed: %s", text)
	}
	d.want(0, "Empty", "", "group describe head")
	d.want(0, "more than a pipe holds", "", "topic consume live/0 --group head --no-commit") // these were not printed
}

// After compaction, the offsets have gaps: a read may begin and end in one. Only the last tombstone stays.
func (d daily) compactedRanges() {
	d.topic("state", 1, "--config",
		"cleanup.policy=compact,min.cleanable.dirty.ratio=0,delete.retention.ms=0,segment.ms=1s")
	d.want(0, "", "a=1\nb=2\nc=3\na=4\nc=\n", "topic produce state -K = --tombstone")
	d.want(0, "", "", "topic produce state --key d --tombstone --value=")
	d.eventually(`\A2\n4\n\n\z`, "topic consume state -o raw")
	d.values("2 4", "state --last 3")
	d.values("", "state --from 2 --until 3")
	d.values("2 4", "state --group state --follow --until 5")
	d.want(0, "total lag 1", "", "group describe state")
	d.want(0, `state +1 +3 .* <=6 `, "", "topic list")
	d.want(1, "each one needs a key", "a\n", "topic produce state")
	d.want(3, "compacted", "", "topic trim state --before end")
}

// copyMillion pipes topic consume into topic produce, and compares both topics with another client.
func (d daily) copyMillion() {
	const maxMemory = 128 << 20 // the records take 190 MB as JSON lines, and more once they are decoded
	total := 1_000_000
	if testing.Short() {
		total = 50_000
	}
	d.topic("original", 3)
	d.topic("copy", 5)
	written, copied := digests{}, digests{}
	client, ctx := d.client(kgo.DefaultProduceTopic("original")), d.context()
	for n := range total {
		r := &kgo.Record{Key: binary.BigEndian.AppendUint16(nil, uint16(n%1000)), Value: fmt.Appendf(nil, "%060d", n),
			Timestamp: time.UnixMilli(1e12 + int64(n*7919%total)),
			Headers:   []kgo.RecordHeader{{Key: "n", Value: []byte{byte(n)}}}}
		switch n % 7 {
		case 0:
			r.Value = nil
		case 1:
			r.Value, r.Headers = []byte{}, append(r.Headers, kgo.RecordHeader{Key: "n"}, kgo.RecordHeader{Value: []byte{}})
		case 2:
			r.Value[0], r.Headers = 0xff, nil
		case 3:
			r.Key = []byte{}
		}
		written.add(r)
		client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				d.t.Error(err)
			}
		})
	}
	d.ok(client.Flush(ctx))

	began := time.Now()
	consume, produce := d.command("topic consume original -o json"), d.command("topic produce copy")
	out, in, err := os.Pipe()
	d.ok(err)
	consume.Stdout, produce.Stdin = in, out
	both := []background{d.start(consume), d.start(produce)}
	d.ok(in.Close())
	d.ok(out.Close())
	peaks := []func() int64{watchMemory(consume.Process.Pid), watchMemory(produce.Process.Pid)}
	for i, b := range both {
		b.ends(0)
		peak := peaks[i]()
		d.t.Logf("%v: %d records in %s, with %s of CPU time and at most %d MiB", b.cmd.Args[3:], total, time.Since(began),
			b.cmd.ProcessState.UserTime()+b.cmd.ProcessState.SystemTime(), peak>>20)
		if peak == 0 || peak > maxMemory {
			d.t.Errorf("it used %d bytes", peak)
		}
	}
	d.want(0, fmt.Sprint(" ", total, " records"), "", "topic describe copy")
	if d.read("copy", total, copied.add); !maps.Equal(written, copied) {
		d.t.Error("the copy differs")
	}

	// A search that is interrupted while nothing reads its output.
	blocked := d.command("topic consume original")
	pipe, err := blocked.StdoutPipe()
	d.ok(err)
	search := d.start(blocked)
	_, err = io.ReadFull(pipe, make([]byte, 1))
	d.ok(err)
	search.interrupt(130)
}

// digests has for each key a checksum of its records in their order.
type digests map[string]uint64

var crcTable = crc64.MakeTable(crc64.ECMA)

func (all digests) add(r *kgo.Record) {
	field := func(dst, data []byte) []byte {
		return append(strconv.AppendBool(strconv.AppendInt(dst, int64(len(data)), 10), data == nil), data...)
	}
	text := field(field(strconv.AppendInt(make([]byte, 0, 160), r.Timestamp.UnixMilli(), 10), r.Key), r.Value)
	for _, h := range r.Headers {
		text = field(append(text, h.Key...), h.Value)
	}
	all[string(r.Key)] = crc64.Update(all[string(r.Key)], crcTable, text)
}

// watchMemory returns a function that waits for the end of a process, and returns the most memory that it has used.
func watchMemory(pid int) func() int64 {
	peak, pattern := make(chan int64, 1), regexp.MustCompile(`VmHWM:\s+(\d+) kB`)
	go func() {
		var kb int64
		for ; ; time.Sleep(20 * time.Millisecond) {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			found := pattern.FindSubmatch(status)
			if found == nil {
				peak <- kb << 10
				return
			}
			kb, _ = strconv.ParseInt(string(found[1]), 10, 64)
		}
	}()
	return func() int64 { return <-peak }
}
