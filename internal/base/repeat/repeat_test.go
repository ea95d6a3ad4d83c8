package repeat

import (
	"errors"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

func build(codec batch.Codec, sequence int32, records ...batch.Record) batch.Batch {
	return batch.Build(batch.Spec{Codec: codec, Producer: &batch.Producer{ID: 7, Sequence: sequence}, Records: records})
}

// record has a header for each pair of strings.
func record(at int64, key, value string, headers ...string) batch.Record {
	r := batch.Record{Timestamp: at, Key: []byte(key), Value: []byte(value)}
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, batch.Header{Key: headers[i], Value: []byte(headers[i+1])})
	}
	return r
}

func TestJudge_ComparesTheRecords(t *testing.T) {
	first, second := record(1, "k", "v", "x", "1", "y", "2"), record(2, "l", "")
	for name, c := range map[string]struct {
		records []batch.Record
		differ  bool
	}{
		"the same":             {[]batch.Record{first, second}, false},
		"new timestamps":       {[]batch.Record{record(9, "k", "v", "x", "1", "y", "2"), record(900, "l", "")}, false},
		"another header order": {[]batch.Record{record(1, "k", "v", "y", "2", "x", "1"), second}, false},
		"a header added again": {[]batch.Record{record(1, "k", "v", "x", "1", "y", "2", "x", "3"), second}, false},
		"a shorter batch":      {[]batch.Record{first}, false},
		"a longer batch":       {[]batch.Record{first, second, first}, false},
		"another key":          {[]batch.Record{first, record(2, "m", "")}, true},
		"another value":        {[]batch.Record{first, record(2, "l", "w")}, true},
		"the key as the value": {[]batch.Record{first, record(2, "", "l")}, true},
		"a tombstone":          {[]batch.Record{first, {Timestamp: 2, Key: []byte("l")}}, true},
		"another header value": {[]batch.Record{record(1, "k", "v", "x", "1", "y", "3"), second}, true},
		"a new header":         {[]batch.Record{first, record(2, "l", "", "x", "1")}, true},
		"another record order": {[]batch.Record{second, first}, true},
		"shorter and other":    {[]batch.Record{second}, true},
	} {
		codecs := []batch.Codec{batch.CodecNone, batch.CodecGzip, batch.CodecSnappy, batch.CodecLZ4, batch.CodecZstd}
		for _, storedCodec := range codecs {
			stored := build(storedCodec, 1, first, second)
			stored.SetAppendTime(77)
			for _, codec := range codecs {
				verdict, err := new(Judge).Decide(vtop.Range{}, build(codec, 1, c.records...), Twin{}, stored, time.Now())
				if verdict != ByNumbers || errors.Is(err, vtop.ErrOverloaded) != c.differ {
					t.Errorf("%s, %s after %s: verdict %d, error %v", name, codec, storedCodec, verdict, err)
				}
			}
		}
	}
}

func TestJudge_KindsOfTwins(t *testing.T) {
	original, later := build(batch.CodecNone, 1, record(1, "k", "v")), build(batch.CodecNone, 1, record(2, "k", "v"))
	broken := build(batch.CodecGzip, 1, record(1, "k", "other"))[:batch.HeaderSize+12]
	for name, c := range map[string]struct {
		twin      Twin
		stored, b batch.Batch
		want      Verdict
		err       error
	}{
		"deleted":                        {Twin{}, nil, later, ByNumbers, nil},
		"undecodable":                    {Twin{}, broken, later, ByNumbers, nil},
		"restored":                       {Twin{Restored: true}, original, original, Duplicate, nil},
		"restored, with another time":    {Twin{Restored: true}, original, later, ByNumbers, nil},
		"a late copy from a transaction": {Twin{Ended: true}, original, original, ByNumbers, nil},
		"a transaction that is repeated": {Twin{Ended: true}, original, later, ByNumbers, vtop.ErrOverloaded},
	} {
		if got, err := new(Judge).Decide(vtop.Range{}, c.b, c.twin, c.stored, time.Now()); got != c.want ||
			!errors.Is(err, c.err) {
			t.Errorf("%s: got %d and %v, want %d and %v", name, got, err, c.want, c.err)
		}
	}
}

func TestJudge_StoresAfterTheWait(t *testing.T) {
	var j Judge
	began := time.Now()
	expect := func(index, sequence int32, after time.Duration, want Verdict) {
		t.Helper()
		got, err := j.Decide(vtop.Range{Index: index}, build(batch.CodecNone, sequence, record(1, "k", "c")), Twin{},
			build(batch.CodecNone, sequence, record(1, "k", "b")), began.Add(after))
		if got != want || errors.Is(err, vtop.ErrOverloaded) == (want == Store) {
			t.Fatalf("range %d, sequence %d after %s: got %d and %v, want %d", index, sequence, after, got, err, want)
		}
	}
	expect(0, 1, 0, ByNumbers)
	expect(0, 1, Wait-1, ByNumbers)
	expect(0, 1, Wait, Store)
	expect(1, 1, Wait, ByNumbers)
	expect(0, 1, time.Hour, Store)
	expect(0, 2, time.Hour, ByNumbers)
	for index := range int32(maxProducers + 1) {
		expect(index, 3, 0, ByNumbers)
	}
	if len(j.refused) != maxProducers {
		t.Errorf("%d entries, want %d", len(j.refused), maxProducers)
	}
}

func TestRefusal_IsWaivedOnlyForARetry(t *testing.T) {
	var j Judge
	b, c := build(batch.CodecNone, 1, record(1, "k", "b")), build(batch.CodecNone, 1, record(1, "k", "c"))
	now := time.Now()
	_, err := j.Decide(vtop.Range{}, b, Twin{}, c, now)
	refusal, _ := errors.AsType[*Refusal](err)
	if refusal.Waive(now) {
		t.Error("waived without a retry")
	}
	if _, err := j.Decide(vtop.Range{Index: 1}, b, Twin{}, b, now); err != nil {
		t.Fatal(err)
	}
	if refusal.Waive(now.Add(1)) {
		t.Error("waived for the retry in an earlier request")
	}
	waived := refusal.Waive(now)
	if verdict, err := j.Decide(vtop.Range{}, b, Twin{}, c, now); !waived || verdict != Store {
		t.Errorf("waived: %t, verdict %d, error %v", waived, verdict, err)
	}
}
