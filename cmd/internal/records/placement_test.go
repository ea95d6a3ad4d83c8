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
		c.add(&Record{Key: key, Value: []byte("old"), Partition: client.Range(key, ranges)}, false)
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
	if _, refusal := c.judge(key, to, false); refusal == nil || refusal.Partitioner != partitioner.Librdkafka {
		t.Errorf("in the whole topic: got %v", refusal)
	}
	c.cut = errors.New("too large")
	if _, refusal := c.judge(key, to, false); refusal == nil || !refusal.Presumed || refusal.Ranges[0] != theirs {
		t.Errorf("in a part of the topic: got %v", refusal)
	}
	c.add(&Record{Key: key, Value: []byte("old"), Partition: theirs}, false)
	c.add(&Record{Key: key, Partition: theirs}, false)
	if _, refusal := c.judge(key, to, false); refusal != nil {
		t.Errorf("after its tombstone: got %v", refusal)
	}
}

// Few keys can fit another partitioner by chance.
func TestJudge_ASmallTopicThatHasGrownTakesValues(t *testing.T) {
	for set := range 200 {
		before := 1 + set%3
		c := newCensus("t", 2*before, inquiry{others: true})
		keyOf := func(i int) []byte { return fmt.Appendf(nil, "set%d-%d", set, i) }
		for i := range 6 {
			c.add(&Record{Key: keyOf(i), Value: []byte{}, Partition: partitioner.Java.Range(keyOf(i), before)}, false)
		}
		for i := range 6 {
			if _, refusal := c.judge(keyOf(i), partitioner.Java.Range(keyOf(i), c.ranges), false); refusal != nil {
				t.Fatalf("set %d: %v", set, refusal)
			}
		}
	}
}

func TestJudge_NamesEachValueAndDoubtsTransactions(t *testing.T) {
	key, c := []byte("apples"), censusOf(partitioner.Java, censusRanges, []byte("apples"))
	c.add(&Record{Key: key, Value: []byte("new"), Partition: 0}, false)
	c.add(&Record{Key: key, Value: []byte("aborted"), Partition: 3}, true)
	if warning, refusal := c.judge(key, 0, true); refusal != nil || !strings.Contains(warning, "if its transaction") {
		t.Errorf("with a doubtful value: got %q and %v", warning, refusal)
	}
	c.add(&Record{Key: key, Value: []byte("old"), Partition: 3}, false)
	if _, refusal := c.judge(key, 0, true); refusal == nil || !strings.Contains(refusal.Error(), "t/0 and in t/3") {
		t.Errorf("with two values: got %v", refusal)
	}
}

func TestCheckMeaning_ReplacesNoOtherKeyByAGuess(t *testing.T) {
	const long, text, other, refused = "AAAAAAAAA+g=", "text", "other", "refused"
	for name, c := range map[string]struct {
		typed string
		// has lists the topic's records. A minus marks a tombstone.
		has              string
		cut              bool
		value, tombstone string
	}{
		"neither key":                      {long, "", false, text, text},
		"only the bytes":                   {long, "other", false, refused, refused},
		"both keys":                        {long, "other text", false, text, text},
		"the text was deleted":             {long, "other -text", false, refused, refused},
		"both were deleted":                {long, "-other -text", false, text, text},
		"neither, in a part of the topic":  {long, "", true, text, refused},
		"the bytes, among text in a part":  {long, "other", true, refused, refused},
		"an id, in a part of the topic":    {"AAAA1234", "", true, text, text},
		"another spelling of a plain text": {`a\/b`, "other", false, text, refused},
	} {
		key := TypedKey{[]byte(c.typed), byteform.Guess(c.typed)}
		keys := map[string][]byte{text: key.Bytes, other: key.Other.Bytes}
		topic := censusOf(partitioner.Java, censusRanges, key.Bytes, key.Other.Bytes)
		for record := range strings.FieldsSeq(c.has) {
			r := &Record{Key: keys[strings.TrimPrefix(record, "-")]}
			if record[0] != '-' {
				r.Value = []byte("v")
			}
			topic.add(r, false)
		}
		if c.cut {
			topic.cut = errCensusTime
		}
		for tombstone, want := range map[bool]string{false: c.value, true: c.tombstone} {
			if _, err := topic.checkMeaning(key, tombstone); errors.Is(err, ErrInput) != (want == refused) {
				t.Errorf("%s, tombstone %t: got %v, want: %s", name, tombstone, err, want)
			}
		}
	}
}
