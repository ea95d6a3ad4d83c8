package records

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
)

// An export is what topic consume -o json prints. Tools such as jq change its layout, and add or remove fields. This
// file keeps such an input from being stored as text by mistake.

// likeness says how much a JSON object resembles an exported record.
type likeness int

const (
	unlike likeness = iota
	// faint objects have a key and a value. Many documents of applications do too.
	faint
	// similar objects have most fields of an export, and exported ones have its value and the place where it was read.
	similar
	exported
)

// exportFields maps the names that vtopctl, rpk and kcat print to ours.
var exportFields = map[string]string{
	"topic": "topic", "range": "range", "partition": "range", "offset": "offset", "timestamp": "timestamp",
	"key": "key", "key_base64": "key", "value": "value", "value_base64": "value", "payload": "value", "headers": "headers",
}

// firstObject reads the names in the object at the start of a text, or at the start of an array there. It reads no
// further than the text is valid JSON.
func firstObject(text io.Reader) (_ likeness, inArray bool) {
	dec := json.NewDecoder(text)
	token, _ := dec.Token() // nil after an error
	if inArray = token == json.Delim('['); inArray {
		token, _ = dec.Token()
	}
	has, foreign := map[string]bool{}, false
	for token == json.Delim('{') {
		next, _ := dec.Token()
		name, isName := next.(string)
		if field, known := exportFields[name]; known {
			has[field] = true
		} else if isName {
			foreign = true
		}
		if has["topic"] && has["range"] && has["offset"] && has["value"] {
			return exported, inArray
		}
		if !isName || dec.Decode(new(json.RawMessage)) != nil {
			break
		}
	}
	switch keyed := has["key"] && has["value"]; {
	case len(has) >= 5 && (!foreign || keyed && has["headers"] && (has["range"] || has["offset"])),
		keyed && !foreign && (has["headers"] || has["range"] || has["offset"]):
		return similar, inArray
	case has["value"] && !foreign && (keyed || has["headers"] || has["offset"]):
		return faint, inArray
	}
	return unlike, inArray
}

// signatures has the beginnings of files that are not lines of text.
var signatures = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`^RANGE +OFFSET +TIME +KEY +VALUE`), "is the table of topic consume: add -o json to that command"},
	{regexp.MustCompile(`^\x1b\[[\d;]*m[{\[]\s*\x1b`), "is JSON with colors: use jq -M"},
	{regexp.MustCompile(`^"\{\\"topic\\":\\"[^"]*",\\"range\\":`), "has exported records inside JSON strings: use jq -r"},
	{regexp.MustCompile(`^\x00?([\t\r\n -~]\x00){4}`), "looks like UTF-16 without a byte order mark: convert it with iconv"},
}

// binaryFiles has the first bytes of common binary files.
var binaryFiles = map[string]string{"\x1f\x8b\x08": "gzip", "\x28\xb5\x2f\xfd": "zstd", "\xfd7zXZ\x00": "xz",
	"BZh91AY&SY": "bzip2", "PK\x03\x04": "zip", "\x89PNG\r\n": "PNG"}

const (
	// maxDetect limits the search for the first object, and headBytes that for other signs.
	maxDetect = 16 << 20
	headBytes = 4 << 10
	asText    = "; to store each line as it is, add --format text"
)

// detect chooses the format of a file. It returns a reader that begins at the start again.
func (s *Source) detect(file io.Reader) (Format, io.Reader, error) {
	var seen bytes.Buffer
	from := bufio.NewReaderSize(&endOnce{from: file}, headBytes)
	limit := min(maxDetect, 7*s.topic.largestBatch+textOverhead) // see maxJSON
	like, inArray := firstObject(io.TeeReader(io.LimitReader(from, int64(limit)), &seen))
	_, _ = io.CopyN(&seen, from, int64(from.Buffered())) // this neither waits nor fails
	all, problem := io.MultiReader(&seen, from), ""
	first, _, _ := bytes.Cut(bytes.TrimSpace(seen.Bytes()), []byte("\n"))
	indented := opensObject(first) && len(s.Delimiter) == 0
	switch {
	case like >= similar && inArray:
		problem = "is a JSON array of records: pass it through jq -c '.[]'"
	case like >= similar && len(s.Delimiter)+len(s.KeySeparator) > 0:
		problem = "looks like records from topic consume -o json: remove --key-separator and --delimiter"
	case like == exported:
		return JSON, all, nil
	case like == similar, like == faint && !inArray && len(s.Delimiter)+len(s.KeySeparator) == 0:
		problem = "looks like records from topic consume -o json, but lacks their topic, range, offset or value: to " +
			"read it as records, add --format json"
	case len(s.Delimiter) == 0:
		problem = whyNotText(seen.Bytes()[:min(seen.Len(), headBytes)])
	}
	if problem == "" && indented && !s.encodesLines() {
		problem = "is a JSON document in several lines: pass it through jq -c, or add --format raw to store it as one record"
	}
	if problem != "" {
		return Text, all, fmt.Errorf("%w: it %s%s", ErrInput, problem, asText)
	}
	return Text, all, nil
}

// whyNotText looks at the first bytes of an input.
func whyNotText(head []byte) string {
	for _, s := range signatures {
		if s.pattern.Match(head) {
			return s.advice
		}
	}
	for magic, name := range binaryFiles {
		if bytes.HasPrefix(head, []byte(magic)) {
			return "is a " + name + " file: unpack it, or add --format raw to store it as one record"
		}
	}
	lines := bytes.Split(head, []byte("\n"))
	for i, line := range lines {
		found := i < len(lines)-1 && holdsExport(line) // the last line may be incomplete
		if string(bytes.TrimSuffix(line, []byte("\r"))) == "{" {
			like, _ := firstObject(bytes.NewReader(bytes.Join(lines[i:], nil)))
			found = like == exported
		}
		if found {
			return fmt.Sprintf("has other text before a record from topic consume -o json in its line %d: remove that "+
				"text", i+1)
		}
	}
	return ""
}

var exportStart = regexp.MustCompile(`^[^{]*\{"topic":"[^"]+","range":\d+,"offset":\d+,"timestamp":-?\d+,"key`)

// holdsExport reports whether a line of text is an exported record, perhaps after a prefix such as that of grep -n.
func holdsExport(line []byte) bool {
	at := bytes.IndexByte(line, '{')
	return at >= 0 && bytes.HasPrefix(line[at:], []byte(`{"topic":"`)) && exportStart.Match(line)
}

// endOnce repeats the error that has ended a reader. A terminal reports the end of its input only once.
type endOnce struct {
	from io.Reader
	err  error
}

func (r *endOnce) Read(p []byte) (n int, _ error) {
	if r.err == nil {
		n, r.err = r.from.Read(p)
	}
	return n, r.err
}
