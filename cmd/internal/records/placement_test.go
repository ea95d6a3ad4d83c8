package records

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

// test/cluster compares the partitioners with librdkafka's, and runs these rules against real nodes.

const censusRanges = 6

// censusOf has the keys k0 to k99, as a client wrote them when the topic had that many ranges.
func censusOf(client partitioner.Name, ranges int, asked ...[]byte) *census {
	c := newCensus("t", censusRanges, inquiry{asked: asked, others: true})
	for i := range 100 {
		key := fmt.Appendf(nil, "k%d", i)
		c.add(&Record{Key: key, Value: []byte("old"), Partition: client.Range(key, ranges)})
	}
	return c
}

func TestJudge_NoKeyKeepsItsValueUnnoticed(t *testing.T) {
	for _, client := range partitioner.All {
		for ranges := 1; ranges <= censusRanges; ranges++ {
			c := censusOf(client, ranges)
			for i := range 100 {
				key := fmt.Appendf(nil, "k%d", i)
				is, to := client.Range(key, ranges), partitioner.Java.Range(key, censusRanges)
				warning, refusal := c.judge(key, to, false)
				right := refusal != nil && refusal.Ranges[0] == is || strings.Contains(warning, fmt.Sprint("--range ", is))
				switch {
				case is == to:
					right = warning == "" && refusal == nil
				case client == partitioner.Java:
					right = right && refusal == nil
				case ranges == censusRanges:
					right = right && refusal != nil && refusal.Partitioner == client
				}
				if !right {
					t.Fatalf("%s with %d ranges, %s in range %d: got %q and %v", client, ranges, key, is, warning, refusal)
				}
			}
		}
	}
}

func TestJudge_AKeyThatWasNotFound(t *testing.T) {
	key := []byte("apples")
	theirs, to := partitioner.Librdkafka.Range(key, censusRanges), partitioner.Java.Range(key, censusRanges)
	c := censusOf(partitioner.Librdkafka, censusRanges)
	if warning, refusal := c.judge(key, to, false); refusal != nil || !strings.Contains(warning, "new key") {
		t.Errorf("in the whole topic: got %q and %v", warning, refusal)
	}
	c.cut = errors.New("too large")
	if _, refusal := c.judge(key, to, false); refusal == nil || !refusal.Presumed || refusal.Ranges[0] != theirs {
		t.Errorf("in a part of the topic: got %v", refusal)
	}
	c.add(&Record{Key: key, Value: []byte("old"), Partition: theirs})
	c.add(&Record{Key: key, Partition: theirs})
	if _, refusal := c.judge(key, to, false); refusal != nil {
		t.Errorf("after its tombstone: got %v", refusal)
	}
}

func TestResolve_PrefersTheText(t *testing.T) {
	const text, binary = "hex 00 ff", "\x00\xff"
	key := TypedKey{[]byte(text), byteform.Guess(text)}
	c := censusOf(partitioner.Java, censusRanges, key.Bytes, key.Other.Bytes)
	for _, step := range []struct{ added, want, note string }{{"other", text, "written as the text"},
		{binary, binary, "is read as"}, {text, text, "written as the text"}} {
		c.add(&Record{Key: []byte(step.added), Value: []byte{}})
		if got, note, _ := c.resolve(key, false); string(got) != step.want || !strings.Contains(note, step.note) {
			t.Errorf("with %q in the topic: got %q and the note %q", step.added, got, note)
		}
	}
}

func TestResolve_DoesNotRepeatOrRiskAWrongTombstone(t *testing.T) {
	const text, binary = "AAAAAAAAA+g=", "\x00\x00\x00\x00\x00\x00\x03\xe8"
	key := TypedKey{[]byte(text), byteform.Guess(text)}
	c := censusOf(partitioner.Java, censusRanges, key.Bytes, key.Other.Bytes)
	c.cut = errCensusTime
	if got, _, err := c.resolve(key, true); !errors.Is(err, ErrInput) {
		t.Errorf("without either key in a part of the topic: got %q and %v", got, err)
	}
	c.add(&Record{Key: []byte(binary), Value: []byte("old")})
	c.add(&Record{Key: []byte(text)})
	if got, _, err := c.resolve(key, true); string(got) != binary {
		t.Errorf("after a tombstone for the text: got %q and %v", got, err)
	}
}
