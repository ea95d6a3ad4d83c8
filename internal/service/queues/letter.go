package queues

import (
	"strconv"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/share"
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
