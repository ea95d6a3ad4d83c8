package app

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
)

func TestApp_UsesEveryRangeWithDefaultSettings(t *testing.T) {
	const ranges = 12
	kafka, err := kfake.NewCluster(kfake.SeedTopics(ranges, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	cfg := Config{Connection: []kgo.Opt{kgo.SeedBrokers(kafka.ListenAddrs()...)}, Topic: "t", From: map[int32]int64{},
		PerSecond: 100}
	for r := range int32(ranges) {
		cfg.From[r] = 0
	}
	a, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	a.StopWriting()
	for end := time.Now().Add(time.Minute); slices.ContainsFunc(a.Records(), Record.Waiting); {
		if time.Sleep(10 * time.Millisecond); time.Now().After(end) {
			t.Fatalf("records are still waiting: %+v", a.Records())
		}
	}
	for i, r := range a.Records()[:ranges] {
		if !r.Acked() || int(r.Range) != i {
			t.Errorf("record %d: got %+v, want it acknowledged by range %[1]d", i, r)
		}
	}
	plain, err := kgo.NewClient(cfg.Connection...)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	for _, opt := range []any{kgo.ClientID, kgo.SoftwareNameAndVersion, kgo.DialTimeout, kgo.RequestTimeoutOverhead,
		kgo.ProduceRequestTimeout, kgo.MetadataMinAge} {
		for _, client := range []*kgo.Client{a.producer, a.consumer} {
			if got, want := client.OptValue(opt), plain.OptValue(opt); got != want {
				t.Errorf("got the setting %v, want the default %v", got, want)
			}
		}
	}
}

func recordOf(run string, id uint64, offset int64) *kgo.Record {
	return &kgo.Record{Value: audit.Payload(id, 0), Offset: offset,
		Headers: []kgo.RecordHeader{{Key: audit.RunHeader, Value: []byte(run)}}}
}

func TestLog_FindsLostRecords(t *testing.T) {
	l := &Log{topic: "t", run: "ours"}
	for offset := range int64(4) {
		l.answered(l.sent(0), &kgo.Record{Offset: offset}, nil)
	}
	l.answered(l.sent(0), nil, errors.New("refused"))
	l.sent(0)
	// Retention has deleted record 0. Record 2 is another client's, and record 3 has moved.
	for _, rec := range []*kgo.Record{recordOf("ours", 1, 1), recordOf("theirs", 2, 2), recordOf("ours", 3, 4)} {
		l.ReadBack(rec)
	}
	if lost := l.Lost(map[int32]int64{0: 1}); len(lost) != 2 {
		t.Errorf("got %v, want records 2 and 3", lost)
	}
}

func TestLog_CountsRepeatsAndLimitsErrors(t *testing.T) {
	l := &Log{run: "ours"}
	id := l.sent(0)
	l.delivered(recordOf("ours", id, 0))
	l.delivered(recordOf("ours", id, 1))
	for n := range 2 * maxErrors {
		l.fetchFailed(fmt.Errorf("error %d", n))
	}
	got := l.Errors()
	if got["consumer: received a record twice or out of order"] != 1 || got["other errors"] != maxErrors+1 {
		t.Errorf("got %v", got)
	}
}
