package relay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/harness"
)

func TestMain(m *testing.M) {
	Main()
	m.Run()
}

// fixture is a relay with two ranges and files of 8 MiB.
type fixture struct {
	*Relay
	t   *testing.T
	ctx context.Context
	dir string
}

func start(t *testing.T) fixture {
	ctx, cancel := harness.WithLimit(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	dir := t.TempDir()
	r, err := Start(Config{Dir: dir, FileMiB: 8, Ranges: 2})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Stop)
	return fixture{r, t, ctx, dir}
}

func (f fixture) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(f.Addr), kgo.DefaultProduceTopic(Topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(client.Close)
	return client
}

// The writes go around the files several times, in batches that are served from memory and from the file.
func TestRelay_StoresAndServesRecords(t *testing.T) {
	f := start(t)
	producer, consumer := f.client(), f.client(kgo.ConsumeTopics(Topic), kgo.FetchMaxWait(100*time.Millisecond))
	var last []byte
	for round := range 16 {
		var records []*kgo.Record
		for i := range 10 {
			last = harness.Payload(uint64(10*round+i), []int{100, 300 << 10}[round%2])
			records = append(records, &kgo.Record{Partition: int32(i % 2), Value: last})
		}
		if err := producer.ProduceSync(f.ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for read := 0; read < len(records); {
			fetches := consumer.PollFetches(f.ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				if id, err := harness.PayloadID(r.Value); err != nil || int64(id) != 2*r.Offset+int64(r.Partition) {
					t.Fatalf("range %d has record %d at offset %d: %v", r.Partition, id, r.Offset, err)
				}
				read++
			}
		}
	}
	for _, name := range []string{"leader", "follower-1", "follower-2"} {
		harness.Eventually(t, time.Minute, name+" has the last record", func() error {
			if data, err := os.ReadFile(filepath.Join(f.dir, name)); len(data) != 8<<20 || !bytes.Contains(data, last) {
				return fmt.Errorf("not in its %d bytes: %v", len(data), err)
			}
			return nil
		})
	}
	late := f.client(kgo.ConsumeTopics(Topic), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))
	if err := late.PollFetches(f.ctx).Err(); !errors.Is(err, kerr.OffsetOutOfRange) {
		t.Errorf("a consumer of overwritten records got %v, want %v", err, kerr.OffsetOutOfRange)
	}
}

func TestRelay_AnswersOnlyWithAMajority(t *testing.T) {
	f := start(t)
	client, followers := f.client(), f.PIDs()[:2]
	if err := client.ProduceSync(f.ctx, kgo.StringRecord("all")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for _, pid := range followers {
		if err := cmp.Or(unix.Kill(pid, unix.SIGSTOP), unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED, nil)); err != nil {
			t.Fatal(err)
		}
	}
	answered := make(chan error, 1)
	client.Produce(f.ctx, kgo.StringRecord("two"), func(_ *kgo.Record, err error) { answered <- err })
	select {
	case err := <-answered:
		t.Fatalf("the leader answered alone, with %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	if err := cmp.Or(unix.Kill(followers[0], unix.SIGCONT), client.Flush(f.ctx)); err != nil {
		t.Fatal(err)
	}
	if err := <-answered; err != nil {
		t.Fatal(err)
	}
}

func TestRing_SyncsEveryWrite(t *testing.T) {
	r, err := openRing(filepath.Join(t.TempDir(), "ring"), bufferBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer r.file.Close()
	if flags, err := unix.FcntlInt(r.file.Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_DSYNC == 0 {
		t.Errorf("the file has the flags %#o, want O_DSYNC: %v", flags, err)
	}
}
