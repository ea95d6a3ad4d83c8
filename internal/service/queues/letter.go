package queues

import (
	"bytes"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/topicconfig"
)

// The form of dead letters (KIP-1191).

// The headers that Kafka gives a letter.
const (
	HeaderTopic      = "__dlq.errors.topic"
	headerRange      = "__dlq.errors.partition"
	headerOffset     = "__dlq.errors.offset"
	headerGroup      = "__dlq.errors.group"
	headerDeliveries = "__dlq.errors.delivery.count"
	headerMessage    = "__dlq.errors.message"
)

// The headers that only vtop gives it.
const (
	headerTopicID = "vtop.dlq.topic.id"
	headerNoCopy  = "vtop.dlq.no.copy"
)

// Letter says which record a group has given up.
type Letter struct {
	Topic      string
	Range      int32
	Offset     vtop.Offset
	Group      string
	Deliveries int16
	Message    string
	// TopicID distinguishes the topic from a later one with its name. It is empty in a letter from Kafka.
	TopicID string
	// NoCopy says why the letter lacks the key and the value, although the group asks for them.
	NoCopy string
}

// LetterMessage returns Kafka's text for a cause.
func LetterMessage(cause share.Cause) string {
	if cause == share.Rejected {
		return "Offset rejected by client."
	}
	return "Offset delivery count exceeded the threshold."
}

func (l Letter) headers() []batch.Header {
	number := func(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
	all := []batch.Header{
		{Key: HeaderTopic, Value: []byte(l.Topic)}, {Key: headerRange, Value: number(int64(l.Range))},
		{Key: headerOffset, Value: number(int64(l.Offset))}, {Key: headerGroup, Value: []byte(l.Group)},
		{Key: headerDeliveries, Value: number(int64(l.Deliveries))}, {Key: headerMessage, Value: []byte(l.Message)},
		{Key: headerTopicID, Value: []byte(l.TopicID)},
	}
	if l.NoCopy != "" {
		all = append(all, batch.Header{Key: headerNoCopy, Value: []byte(l.NoCopy)})
	}
	return all
}

// ParseLetter reads the headers of a record. It reports whether they name another record, as those of a letter do.
func ParseLetter(headers []batch.Header) (_ Letter, ok bool) {
	text := map[string]string{}
	for _, h := range headers {
		switch h.Key {
		case HeaderTopic, headerRange, headerOffset, headerGroup, headerDeliveries, headerMessage, headerTopicID,
			headerNoCopy:
			text[h.Key] = string(h.Value)
		}
	}
	index, badIndex := strconv.ParseUint(text[headerRange], 10, 31)
	offset, badOffset := strconv.ParseUint(text[headerOffset], 10, 62)
	deliveries, _ := strconv.ParseUint(text[headerDeliveries], 10, 15) // only for display
	if badIndex != nil || badOffset != nil || text[HeaderTopic] == "" {
		return Letter{}, false
	}
	return Letter{Topic: text[HeaderTopic], Range: int32(index), Offset: vtop.Offset(offset), Group: text[headerGroup],
		Deliveries: int16(deliveries), Message: text[headerMessage], TopicID: text[headerTopicID],
		NoCopy: text[headerNoCopy]}, true
}

const (
	// maxBundle leaves room below the 4 MiB of a call between nodes, also for a codec that makes the records larger.
	maxBundle = 3 << 20
	// recordBytes and headerBytes are upper bounds for the encoded lengths and numbers.
	recordBytes, headerBytes = 32, 10
)

// letterBundle collects letters into a batch that their topic would accept from a producer. No later step checks that.
//
// The batch has no producer id. After a failure the next one may have other letters, which a log would take for a
// duplicate.
type letterBundle struct {
	rules topicconfig.Produce
	spec  batch.Spec
	now   int64
	// size is at least that of the batch, and at most limit.
	size, limit int
}

// newLetterBundle returns an empty Bundle for a topic with the given settings. now is in Unix milliseconds.
func newLetterBundle(settings map[string]string, now int64) *letterBundle {
	b := &letterBundle{rules: topicconfig.ParseProduce(settings), now: now, size: batch.HeaderSize}
	b.limit = min(b.rules.MaxBatch, maxBundle)
	for codec := batch.CodecGzip; codec <= batch.CodecZstd; codec++ {
		if codec.String() == b.rules.Compression {
			const framing = 64
			b.spec.Codec, b.limit = codec, min(b.limit-b.limit/32-framing, b.rules.MaxRecord)
		}
	}
	return b
}

// Add appends a letter, with a copy of the key and the value of a record unless that is nil. A copy that fits into no
// batch is left out. Add returns false if the letter must wait for the next Bundle.
func (b *letterBundle) Add(l Letter, of *batch.Record) bool {
	r := batch.Record{Timestamp: b.now, Headers: l.headers()}
	size := recordBytes
	for _, h := range r.Headers {
		size += headerBytes + len(h.Key) + len(h.Value)
	}
	if of != nil {
		copied := len(of.Key) + len(of.Value)
		if size += copied; batch.HeaderSize+size > b.limit {
			l.NoCopy = fmt.Sprintf("the record has %d bytes, and a letter at most %d", copied, b.limit)
			return b.Add(l, nil)
		}
	}
	if b.size+size > b.limit {
		return false
	}
	if of != nil {
		r.Key, r.Value = bytes.Clone(of.Key), bytes.Clone(of.Value)
	}
	b.spec.Records, b.size = append(b.spec.Records, r), b.size+size
	return true
}

// Len returns the number of letters.
func (b *letterBundle) Len() int { return len(b.spec.Records) }

// Batch returns the letters, or an error if not even the first one has fitted.
func (b *letterBundle) Batch() (batch.Batch, error) {
	if b.Len() == 0 {
		return nil, fmt.Errorf("a dead letter does not fit into %d bytes: raise %s of its topic", b.limit,
			topicconfig.MaxMessageBytes)
	}
	out := batch.Build(b.spec)
	if b.rules.AppendTime {
		out.SetAppendTime(b.now)
	}
	return out, nil
}

// EnableLetters is the setting with which a topic accepts dead letters.
const EnableLetters = "errors.deadletterqueue.group.enable"

// LetterTopic finds a topic that accepts dead letters. Its error ends with the remedy.
func LetterTopic(st *fsm.State, name string) (*fsm.Topic, error) {
	t, ok := st.TopicByName(name)
	if !ok {
		return nil, fmt.Errorf("the topic %q for dead letters does not exist: create it with %s=true", name, EnableLetters)
	}
	return t, AcceptsLetters(t)
}

// AcceptsLetters returns an error unless share groups may write to a topic, and it keeps each of their letters.
func AcceptsLetters(t *fsm.Topic) error {
	settings := t.Settings()
	switch {
	case !strings.HasPrefix(t.Name, share.LetterTopicPrefix):
		return fmt.Errorf("topic %s cannot take dead letters: use a name that begins with %q", t.Name,
			share.LetterTopicPrefix)
	case !strings.EqualFold(strings.TrimSpace(settings[EnableLetters]), "true"):
		return fmt.Errorf("topic %s does not accept dead letters: give it the setting %s=true", t.Name, EnableLetters)
	case topicconfig.ParseProduce(settings).Keyed:
		return fmt.Errorf("topic %s is compacted, which would remove dead letters: give it the setting %s=delete", t.Name,
			topicconfig.CleanupPolicy)
	}
	return nil
}

// LetterSenders yields each group that names a topic for its dead letters, with that name.
func LetterSenders(st *fsm.State) iter.Seq2[string, string] {
	return func(yield func(group, topic string) bool) {
		for group, config := range st.GroupConfigs() {
			if topic := share.Parse(config).LetterTopic; topic != "" && !yield(group, topic) {
				return
			}
		}
	}
}
