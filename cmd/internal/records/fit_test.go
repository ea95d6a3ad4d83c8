package records

import (
	"encoding/base64"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
)

// endlessText has no line end unless it is indented, and does not compress well.
type endlessText struct {
	random   *rand.ChaCha8
	indented bool
	read     int
}

func (e *endlessText) Read(p []byte) (int, error) {
	data := make([]byte, 3*(min(len(p), 4<<10)/4+1))
	_, _ = e.random.Read(data)
	n := copy(p, base64.StdEncoding.EncodeToString(data))
	if e.indented {
		p[n-1] = '\n'
	}
	e.read += n
	return n, nil
}

func TestFit_ReadingStopsNearTheLimitOfTheTopic(t *testing.T) {
	const limit = 100 << 10
	for name, c := range map[string]struct {
		format     Format
		start      string
		compressed bool
		most       int
	}{
		"text":            {Auto, "x", false, 2 * limit},
		"a JSON document": {Auto, `{"a":"`, false, 8 * limit},
		"raw":             {Raw, "", false, 2 * limit},
		"compressed text": {Text, "", true, 24 * limit},
		"an export":       {Auto, exportLine[:strings.Index(exportLine, `v"`)], false, 24 * limit},
		"indented":        {JSON, "{\n", false, 24 * limit},
	} {
		text := &endlessText{random: rand.NewChaCha8([32]byte{}), indented: c.start == "{\n"}
		source := Input{Format: c.format}.Open(io.MultiReader(strings.NewReader(c.start), text))
		source.topic = topicRules{largestBatch: limit, compressed: c.compressed}
		if _, err := source.Next(); !errors.Is(err, ErrInput) || !strings.Contains(err.Error(), "max.message.bytes") ||
			text.read > c.most {
			t.Errorf("%s: %v after %d bytes, want a refusal within %d", name, err, text.read, c.most)
		}
	}
}

func TestFit_OnlyAnExportIsCompressedUnasked(t *testing.T) {
	for start, fits := range map[string]bool{`{"value":"`: false, exportLine[:strings.Index(exportLine, `v"`)]: true} {
		text := strings.NewReader(start + strings.Repeat("a", 4<<20) + `"}`)
		source := Input{Format: JSON}.Open(text)
		source.topic = topicRules{largestBatch: 1 << 10}
		if _, err := source.Next(); (err == nil) != fits || !fits && text.Len() < 2<<20 {
			t.Errorf("%s: got %v, with %d bytes unread", start, err, text.Len())
		}
	}
}

func TestFit_ARecordThatCompressesIsRead(t *testing.T) {
	line := strings.Repeat("abc", 1<<20)
	source := Input{Format: Text}.Open(strings.NewReader(line + "\n" + line))
	source.topic = topicRules{largestBatch: 1 << 10, compressed: true}
	for range 2 {
		if r, err := source.Next(); err != nil || string(r.Value) != line {
			t.Fatal(err)
		}
	}
}

func TestFit_ALongLineCanBeLeftOut(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	for _, delimiter := range []string{"\n", "--"} {
		text := strings.Join([]string{"a", long, "c", long}, delimiter)
		source := Input{Format: Text, Delimiter: []byte(delimiter), Lines: Lines{{1, 1}, {3, 3}, {5, 5}}}.OpenAll(
			[]File{{Reader: strings.NewReader(text)}, {Reader: strings.NewReader("e")}})
		source.topic = topicRules{largestBatch: 1 << 10}
		if got := readAll(source); got != "null=a null=c null=e" {
			t.Errorf("with %q: got %s", delimiter, got)
		}
	}
}
