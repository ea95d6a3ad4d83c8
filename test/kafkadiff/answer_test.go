//go:build cluster

package kafkadiff

import (
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

// answer has the values of a response by their paths, such as Topics[topic].Partitions[0].ErrorCode.
type answer map[string]string

// absent is the value of a path that an answer does not have.
const absent = "(absent)"

func (a answer) get(path string) string {
	if value, ok := a[path]; ok {
		return value
	}
	return absent
}

// with adds the values of b.
func (a answer) with(b answer) answer {
	maps.Copy(a, b)
	return a
}

// succeeded reports whether the answer has no error.
func (a answer) succeeded() bool {
	for path, value := range a {
		if strings.HasSuffix(path, "ErrorCode") && value != "NONE" || path == "Connection" {
			return false
		}
	}
	return true
}

var (
	// notCompared are the fields that hold prose, or depend on the load.
	notCompared = []string{"ErrorMessage", "Documentation", "ThrottleMillis", "UnknownTags"}
	// keyFields identify the elements of a list, whose order then does not matter.
	keyFields = []string{"Partition", "Topic", "Group", "Key", "Type", "TransactionalID", "ProducerID"}
	// unordered are the other lists whose order has no meaning.
	unordered = []string{"Resources", "ACLs", "MatchingACLs", "Entries"}
)

// answer returns every field of a response, in terms that don't depend on the server.
func (s *side) answer(resp kmsg.Response) answer {
	if resp == nil {
		return answer{"Connection": "closed"}
	}
	a := answer{}
	s.addStruct(a, "", reflect.ValueOf(resp).Elem(), 0)
	return a
}

// addStruct adds the fields of v. index is the range that they belong to.
func (s *side) addStruct(a answer, path string, v reflect.Value, index int32) {
	if p := v.FieldByName("Partition"); p.IsValid() {
		index = int32(p.Int())
	}
	for i := range v.NumField() {
		switch name, field := v.Type().Field(i).Name, v.Field(i); {
		case slices.Contains(notCompared, name), name == "RecordBatches", name == "AbortedTransactions": // see fetch
		case field.Kind() == reflect.Struct:
			s.addStruct(a, path+name+".", field, index)
		case field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct:
			s.addList(a, path, name, field, index)
		default:
			a[path+name] = s.value(name, field, index)
		}
	}
}

func (s *side) addList(a answer, path, name string, list reflect.Value, index int32) {
	var elements []answer
	for i := range list.Len() {
		elements = append(elements, answer{})
		s.addStruct(elements[i], "", list.Index(i), index)
	}
	if slices.Contains(unordered, name) {
		slices.SortFunc(elements, func(x, y answer) int { return strings.Compare(fmt.Sprint(x), fmt.Sprint(y)) })
	}
	seen := map[string]bool{}
	for i, element := range elements {
		key := fmt.Sprint(i)
		if name == "Configs" {
			key = element["Name"]
		} else if at := slices.IndexFunc(keyFields, func(f string) bool { return element[f] != "" }); at >= 0 {
			key = element[keyFields[at]]
		}
		for seen[key] {
			key += " again"
		}
		seen[key] = true
		for field, value := range element {
			a[fmt.Sprintf("%s%s[%s].%s", path, name, key, field)] = value
		}
	}
}

// value formats one field, and translates the values that are the server's own choice.
func (s *side) value(name string, v reflect.Value, index int32) string {
	switch {
	case v.Kind() == reflect.Pointer && v.IsNil():
		return "null"
	case v.Kind() == reflect.Pointer:
		return s.value(name, v.Elem(), index)
	case name == "ErrorCode":
		return codeName(int16(v.Int()))
	case name == "LeaderEpoch", name == "Epoch":
		return s.epochName(index, int32(v.Int()))
	case strings.HasSuffix(name, "Timestamp"), name == "LogAppendTime":
		return timeName(v.Int())
	case name == "ProducerID":
		return s.producerName(v.Int())
	case name == "SessionID" && !v.IsZero():
		return "a session's id"
	case name == "Port" && strings.HasSuffix(s.server.addr, fmt.Sprint(":", v.Int())):
		return "the server's port"
	case name == "TopicID" && v.Interface() == s.topicID && !v.IsZero():
		return "the topic's id"
	case v.Kind() == reflect.String && v.Len() > 200:
		return digest([]byte(v.String()))
	}
	return strings.ReplaceAll(fmt.Sprint(v.Interface()), s.prefix, "")
}

func codeName(code int16) string {
	if code == 0 {
		return "NONE"
	}
	if known := kerr.TypedErrorForCode(code); known.Code == code {
		return known.Message
	}
	return fmt.Sprint(code)
}

func digest(b []byte) string {
	switch {
	case b == nil:
		return "null"
	case len(b) <= 8:
		return fmt.Sprintf("%q", b)
	}
	return fmt.Sprintf("%dB/%08x", len(b), crc32.ChecksumIEEE(b))
}

// addBatches adds the headers of the batches, and the records from an offset on. Each is one line of its value.
func (s *side) addBatches(a answer, path string, index int32, batches []batch.Batch, from int64) {
	var headers, lines strings.Builder
	for _, b := range batches {
		fmt.Fprintf(&headers, "%d-%d count=%d attributes=%#x times=%s..%s sequence=%d\n", b.BaseOffset(), b.LastOffset(),
			b.Count(), b.Attributes(), timeName(b.BaseTimestamp()), timeName(b.MaxTimestamp()), b.BaseSequence())
	}
	records, err := decode(batches, from)
	for _, r := range records {
		if isMarker(r) {
			r.Value = r.Value[:min(len(r.Value), 2)] // without the coordinator epoch, which describeProducers compares
		}
		fmt.Fprintf(&lines, "%d key=%s value=%s time=%s/%d codec=%d %s %s/%d", r.Offset, digest(r.Key), digest(r.Value),
			timeName(r.Timestamp.UnixMilli()), r.Attrs.TimestampType(), r.Attrs.CompressionType(),
			s.epochName(index, r.LeaderEpoch), s.producerName(r.ProducerID), r.ProducerEpoch)
		for _, h := range r.Headers {
			fmt.Fprintf(&lines, " %q=%s", h.Key, digest(h.Value))
		}
		lines.WriteByte('\n')
	}
	if err != nil {
		fmt.Fprintf(&lines, "unreadable: %v\n", err)
	}
	a[path+"Batches"], a[path+"Records"] = headers.String(), lines.String()
}

// differing returns the paths whose values differ. Error codes come first, because they often explain the others.
// The headers of batches come last, because the records say more.
func differing(x, y answer) (paths []string) {
	all := maps.Clone(x)
	maps.Copy(all, y)
	var others, headers []string
	for _, path := range slices.Sorted(maps.Keys(all)) {
		switch {
		case x.get(path) == y.get(path):
		case strings.HasSuffix(path, "ErrorCode"), path == "Connection":
			paths = append(paths, path)
		case strings.HasSuffix(path, "Batches"):
			headers = append(headers, path)
		default:
			others = append(others, path)
		}
	}
	return slices.Concat(paths, others, headers)
}
