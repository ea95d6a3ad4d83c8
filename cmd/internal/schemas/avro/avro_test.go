package avro

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

func parse(t testing.TB, text string, references ...string) *Schema {
	t.Helper()
	root := &Text{JSON: text}
	for _, reference := range references {
		root.References = append(root.References, &Text{JSON: reference})
	}
	s, err := Parse(root)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func logical(base, name string) string {
	return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, base, name)
}

const (
	money  = `{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`
	list   = `{"type":"record","name":"L","namespace":"n","fields":[{"name":"next","type":["null","L"]}]}`
	events = `["null",{"type":"record","name":"a.Made","fields":[{"name":"id","type":"int"}]},
		{"type":"record","name":"a.Gone","fields":[{"name":"id","type":"int"}]}]`
	order = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
		{"name":"state","type":{"type":"enum","name":"S","symbols":["OPEN","PAID"]},"default":"PAID"},
		{"name":"note","type":["null","string"]},{"name":"n","type":{"type":"array","items":"int"},"default":[]}]}`
)

// The bytes follow from Avro's specification. test/ecosystem compares with real serializers.
var samples = []struct{ schema, hex, json string }{
	{`"long"`, "feffffffffffffffff01", "9223372036854775807"},
	{`"long"`, "ffffffffffffffffff01", "-9223372036854775808"},
	{`"float"`, "cdcccc3d", "0.1"},
	{`"double"`, "000000000000f0ff", `"-Infinity"`},
	{`"string"`, "0c220a1bc3bc5c", `"\"\n\u001bü\\"`},
	{`"bytes"`, "00ff", `"AP8="`},
	{`["null","bytes"]`, "020400ff", `"AP8="`},
	{`["null",` + money + `]`, "020404e2", "12.50"},
	{`["null",` + money + `]`, "0202fb", "-0.05"},
	{`["null",` + money + `]`, "0212ff0000000000000000", "-184467440737095516.16"},
	{`{"type":"fixed","name":"F","size":3,"logicalType":"decimal","precision":5}`, "ffff80", "-128"},
	{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, "000102030405060708090a0b0c0d0e0f",
		`"00010203-0405-0607-0809-0a0b0c0d0e0f"`},
	{logical("int", "date"), "01", `"1969-12-31"`},
	{logical("int", "time-millis"), "d20f", `"00:00:01.001"`},
	{logical("int", "time-millis"), "01", "-1"},
	{logical("long", "timestamp-millis"), "01", `"1969-12-31T23:59:59.999Z"`},
	{logical("long", "timestamp-millis"), "feffffffffffffffff01", "9223372036854775807"},
	{logical("long", "timestamp-nanos"), "ffffffffffffffffff01", `"1677-09-21T00:12:43.145224192Z"`},
	{logical("long", "local-timestamp-micros"), "02", `"1970-01-01T00:00:00.000001"`},
	{logical("string", "date"), "0278", `"x"`},
	{`["null",` + logical("long", "timestamp-millis") + `]`, "0202", `"1970-01-01T00:00:00.001Z"`},
	{`["int","long"]`, "020a", `{"long":5}`},
	{`["float","double"]`, "029a9999999999b93f", `{"double":0.1}`},
	{`["string","double"]`, "02000000000000f07f", `{"double":"Infinity"}`},
	{`["string","bytes"]`, "020200", `{"bytes":"AA=="}`},
	{`["null","string",{"type":"map","values":"string"}]`, "04020c737472696e67027800", `{"string":"x"}`},
	{events, "040e", `{"a.Gone":{"id":7}}`},
	{list, "020200", `{"next":{"next":{"next":null}}}`},
	{order, "02000004020400", `{"id":1,"state":"OPEN","note":null,"n":[1,2]}`},
	{`{"type":"record","name":"odd-name","fields":[{"name":"a-b","type":"string","default":null},
		{"name":"d","type":{"type":"bytes","logicalType":"decimal"}}]}`, "000201", `{"a-b":"","d":"AQ=="}`},
}

func TestSchema_ReadsAndWritesEachType(t *testing.T) {
	for _, c := range samples {
		s := parse(t, c.schema)
		data, _ := hex.DecodeString(c.hex)
		if got, err := s.AppendJSON(nil, data); string(got) != c.json || err != nil {
			t.Errorf("%s: read %s, %v; want %s", c.schema, got, err, c.json)
		}
		if got, err := s.AppendBinary(nil, []byte(c.json)); !bytes.Equal(got, data) || err != nil {
			t.Errorf("%s: wrote %s as %x, %v; want %s", c.schema, c.json, got, err, c.hex)
		}
		for n := range len(data) {
			if got, err := s.AppendJSON(nil, data[:n]); err == nil && !s.roots[0].isBareBytes() {
				t.Errorf("%s: read the first %d bytes of %s as %s", c.schema, n, c.hex, got)
			}
		}
	}
}

func TestSchema_WritesWhatPeopleType(t *testing.T) {
	for _, c := range []struct{ schema, typed, want string }{
		{order, `{"id":1}`, `{"id":1,"state":"PAID","note":null,"n":[]}`},
		{order, `{"id":1,"note":{"string":"x"}}`, `{"id":1,"state":"PAID","note":"x","n":[]}`},
		{`"string"`, `17`, `"17"`},
		{`["int","long"]`, "2147483648", `{"long":2147483648}`},
		{`["float","double"]`, "0.3333333333333333", `{"double":0.3333333333333333}`},
		{`["double","long"]`, "9007199254740993", `{"long":9007199254740993}`},
		{money, `"1.5"`, `1.50`},
		{money, `1.2300e2`, `123.00`},
		{logical("long", "timestamp-millis"), `"2026-02-14 09:00:00+01:00"`, `"2026-02-14T08:00:00.000Z"`},
		{logical("long", "timestamp-millis"), `1771056000000`, `"2026-02-14T08:00:00.000Z"`},
		{`["string",{"type":"enum","name":"E","symbols":["A"]}]`, `"B"`, `{"string":"B"}`},
	} {
		s := parse(t, c.schema)
		data, err := s.AppendBinary(nil, []byte(c.typed))
		if got, _ := s.AppendJSON(nil, data); string(got) != c.want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", c.typed, got, err, c.want)
		}
	}
}

func TestSchema_RefusesToChangeAValue(t *testing.T) {
	for _, c := range []struct{ schema, typed, want string }{
		{order, `{"id":1,"stat":"OPEN"}`, `Order has no field "stat"; its fields are id, state, note`},
		{order, `{}`, ".id: the field is missing"},
		{order, `{"id":1,"id":2}`, `the field "id" twice`},
		{order, `{"id":9.007199254740992e+15}`, "want an integer of 64 bits"},
		{order, `{"id":"1"}`, `.id: got "1", want an integer`},
		{order, `{"id":1,"n":[1,2147483648]}`, ".n[1]: got 2147483648, want an integer of 32 bits"},
		{order, `{"id":1,"state":"open"}`, "want one of OPEN"},
		{order, `{"id":1,"note":5}`, ".note: got 5, want null or a string"},
		{order, `{"id":1,"note":"\ud800"}`, "not a character"},
		{order, `{"id":1} {"id":2}`, "not JSON"},
		{list, `{"next":{"next":{"x":1}}}`, `.next.next: n.L has no field "x"`},
		{money, `0.001`, "2 of them after the point"},
		{money, `1e28`, "up to 30 digits"},
		{money, `1e999999999`, "up to 30 digits"},
		{events, `{"id":7}`, `fits a.Made and a.Gone: name the branch`},
		{logical("long", "timestamp-millis"), `"2026-02-14T08:00:00.0001Z"`, "want a time such as"},
		{logical("long", "timestamp-millis"), `"2026-02-14T08:00:00"`, "want a time such as"},
		{`"float"`, `1e39`, "want a float"},
		{`"string"`, "\x00\x00\x00\x00\x01\x02a", "not JSON"},
		{`{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"},
			{"name":"b","type":["string","null"],"default":"y"}]}`, `{"a":1}`, "invalid defaults"},
		{`{"type":"record","name":"A","fields":[{"name":"x","type":["null","A",{"type":"map","values":["A",
			{"type":"map","values":"A"}]}]}]}`, strings.Repeat(`{"x":`, 200) + "1" + strings.Repeat("}", 200), "too many ways"},
	} {
		if got, err := parse(t, c.schema).AppendBinary(nil, []byte(c.typed)); err == nil ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%.60s: got %x, %v; want %q", c.typed, got, err, c.want)
		}
	}
}

func TestSchema_BadDataCostsLittleMemory(t *testing.T) {
	long := func(n int64) []byte { return binary.AppendVarint(nil, n) }
	doubling := `{"type":"record","name":"R0","fields":[]}`
	for i := 1; i < 60; i++ {
		doubling = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s},{"name":"b","type":"R%d"}]}`,
			i, doubling, i-1)
	}
	for name, c := range map[string]struct {
		schema string
		data   []byte
		want   string
	}{
		"a false length":        {`"string"`, long(1 << 40), "the length is 1099511627776"},
		"a negative length":     {`"string"`, long(-1), "the length is -1"},
		"a false count":         {`{"type":"array","items":"int"}`, long(1 << 40), "ends too early"},
		"items without bytes":   {`{"type":"array","items":"null"}`, append(long(-1<<63), 0), "larger than 16 MiB"},
		"a schema that doubles": {doubling, nil, "larger than 16 MiB"},
		"endless recursion":     {`{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, nil, "levels deep"},
		"a long list":           {list, bytes.Repeat([]byte{2}, 1<<20), "levels deep"},
		"a huge decimal":        {money, make([]byte, 1<<20), "digits"},
		"another schema's data": {`"int"`, []byte{2, 2}, "ends at byte 1 of 2"},
		"a missing branch":      {list, []byte{4}, "field next: the index is 2"},
	} {
		s := parse(t, c.schema)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := s.AppendJSON(nil, c.data)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || !strings.Contains(err.Error(), c.want) ||
			used > 7*jsontext.MaxBytes {
			t.Errorf("%s: got %v after %d MiB, want %q", name, err, used>>20, c.want)
		}
	}
}

func TestParse_FollowsReferences(t *testing.T) {
	s := parse(t,
		`{"type":"record","name":"O","namespace":"z","fields":[{"name":"c","type":"a.C"},{"name":"e","type":"a.E"}]}`,
		`{"type":"enum","name":"E","namespace":"a","symbols":["X","Y"]}`,
		`{"type":"record","name":"C","namespace":"a","fields":[{"name":"e","type":"E"}]}`)
	if got, err := s.AppendJSON(nil, []byte{2, 0}); string(got) != `{"c":{"e":"Y"},"e":"X"}` || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func record(name string, fields ...string) string {
	var list []string
	for i := 0; i < len(fields); i += 2 {
		list = append(list, fmt.Sprintf(`{"name":%q,"type":%s}`, fields[i], fields[i+1]))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(list, ","))
}

func TestParse_AcceptsWhatRegistriesDo(t *testing.T) {
	const enum = `{"type":"enum","name":"a.E","symbols":["X","Y"]`
	for name, c := range map[string]struct {
		texts []string
		json  string
	}{
		"two references define one type": {[]string{record("R", "a", `"A"`, "b", `"B"`), record("A", "e", enum+"}"),
			record("B", "e", enum+"}")}, `{"a":{"e":"Y"},"b":{"e":"Y"}}`},
		"each defines it in its own way": {[]string{record("R", "a", `"A"`, "b", `"B"`), record("A", "e", enum+"}"),
			record("B", "e", record("a.E", "n", `"int"`))}, `{"a":{"e":"Y"},"b":{"e":{"n":1}}}`},
		"it repeats a reference":   {[]string{record("R", "a", enum+"}", "b", `"a.E"`), enum + "}"}, `{"a":"Y","b":"Y"}`},
		"it defines a type twice":  {[]string{record("R", "a", enum+"}", "b", enum+"}")}, `{"a":"Y","b":"Y"}`},
		"it uses a type too early": {[]string{record("R", "a", `"a.E"`, "b", enum+"}")}, `{"a":"Y","b":"Y"}`},
		"an unused reference is broken": {[]string{record("R", "a", `"int"`, "b", `"int"`), record("A", "e", `"Gone"`)},
			`{"a":1,"b":1}`},
		"an alias is a field": {[]string{record("R", "a", `"int","aliases":["b"]`, "b", `"int","aliases":["b"]`)},
			`{"a":1,"b":1}`},
		"stray attributes": {[]string{record("R", "a", `"int","order":"ASCENDING","doc":5`,
			"b", enum+`,"default":"Z","size":3,"logicalType":7}`)}, `{"a":1,"b":"Y"}`},
		"a type in a type": {[]string{record("R", "a", `{"type":{"type":"int"}}`, "b", `{"type":"a.E"}`), enum + "}"},
			`{"a":1,"b":"Y"}`},
		"comments and NaN": {[]string{"// a\n" + record("R", "a//", `"int" /* "b" */`, "b", `"int","default":NaN`)},
			`{"a//":1,"b":1}`},
		"a field is its type": {[]string{record("R", "a", `"enum","symbols":["X","Y"]`, "b", `"a"`)}, `{"a":"Y","b":"Y"}`},
	} {
		t.Run(name, func(t *testing.T) {
			s := parse(t, c.texts[0], c.texts[1:]...)
			if got, err := s.AppendJSON(nil, []byte{2, 2}); string(got) != c.json || err != nil {
				t.Errorf("read %s, %v; want %s", got, err, c.json)
			}
			if got, err := s.AppendBinary(nil, []byte(c.json)); !bytes.Equal(got, []byte{2, 2}) || err != nil {
				t.Errorf("wrote %x, %v", got, err)
			}
		})
	}
}

func TestSchema_KeepsItsDefaultsIfThoseOfAReferenceAreInvalid(t *testing.T) {
	s := parse(t, record("R", "a", `"A"`, "b", `"int","default":2`), record("A", "n", `"int","default":"x"`))
	if got, err := s.AppendBinary(nil, []byte(`{"a":{"n":1}}`)); !bytes.Equal(got, []byte{2, 4}) || err != nil {
		t.Errorf("got %x, %v", got, err)
	}
}

// A refers to the first version of M, and B to a second one.
func TestSchema_DoesNotGuessBetweenTwoVersions(t *testing.T) {
	const dispute = "define M in several ways"
	longer, swapped := record("M", "x", `"int"`, "y", `"int"`, "z", `"int"`), record("M", "y", `"int"`, "x", `"int"`)
	for _, c := range []struct{ second, hex, read, written string }{
		{record("M", "x", `"long"`, "y", `"int"`), "02040608", `{"a":{"m":{"x":1,"y":2}},"b":{"m":{"x":3,"y":4}}}`, "02040608"},
		{longer, "02040608", `{"a":{"m":{"x":1,"y":2}},"b":{"m":{"x":3,"y":4}}}`, dispute},
		{longer, "020406080a", `{"a":{"m":{"x":1,"y":2}},"b":{"m":{"x":3,"y":4,"z":5}}}`, `no field "z"`},
		{longer, "020406080a0c", `{"a":{"m":{"x":1,"y":2,"z":3}},"b":{"m":{"x":4,"y":5,"z":6}}}`, `no field "z"`},
		{swapped, "02040608", dispute, "not JSON"},
	} {
		s, err := Parse(&Text{record("R", "a", `"A"`, "b", `"B"`), []*Text{
			{record("A", "m", `"M"`), []*Text{{JSON: record("M", "x", `"int"`, "y", `"int"`)}}},
			{record("B", "m", `"M"`), []*Text{{JSON: c.second}}}}})
		if err != nil {
			t.Fatal(err)
		}
		data, _ := hex.DecodeString(c.hex)
		got, err := s.AppendJSON([]byte(">"), data)
		if string(got) != ">"+c.read && !strings.Contains(fmt.Sprint(err), c.read) {
			t.Errorf("%s: read %s, %v; want %s", c.hex, got, err, c.read)
		}
		if got, err := s.AppendBinary(nil, []byte(c.read)); !strings.Contains(fmt.Sprintf("%x %v", got, err), c.written) {
			t.Errorf("%s: wrote %x, %v; want %s", c.read, got, err, c.written)
		}
	}
}

// Each schema that the library accepts must be ours too, and none may crash us.
func FuzzParse(f *testing.F) {
	for _, c := range samples {
		data, _ := hex.DecodeString(c.hex)
		f.Add(c.schema, data)
	}
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		s, err := Parse(&Text{JSON: text})
		if _, refusal := avro.Parse(text); err != nil && refusal == nil {
			t.Fatalf("the library accepts %q: %v", text, err)
		} else if err != nil {
			return
		}
		if document, err := s.AppendJSON(nil, data); err == nil && !json.Valid(document) {
			t.Fatalf("%q is not JSON", document)
		} else if err == nil && len(document) < 1<<16 {
			_, _ = s.AppendBinary(nil, document)
		}
	})
}

// Our reader must read all that the library writes, and its JSON must be written back as the same value.
func FuzzSchema(f *testing.F) {
	var schemas []*Schema
	for i, c := range samples {
		data, _ := hex.DecodeString(c.hex)
		f.Add(uint8(i), data)
		f.Add(uint8(i), []byte(c.json))
		schemas = append(schemas, parse(f, c.schema))
	}
	f.Fuzz(func(t *testing.T, i uint8, data []byte) {
		s := schemas[int(i)%len(schemas)]
		if written, err := s.AppendBinary(nil, data); err == nil {
			if _, err := s.AppendJSON(nil, written); err != nil {
				t.Fatalf("can't read what was written for %q: %v", data, err)
			}
		}
		text, err := s.AppendJSON(nil, data)
		if err != nil {
			return
		} else if !json.Valid(text) {
			t.Fatalf("%q is not JSON", text)
		}
		written, err := s.AppendBinary(nil, text)
		if err != nil {
			return // such as a repeated key, or a decimal above its precision
		}
		again, _ := s.AppendJSON(nil, written)
		first, _ := jsontext.Parse(text)
		if second, _ := jsontext.Parse(again); !reflect.DeepEqual(first, second) {
			t.Fatalf("%s is written back as %s", text, again)
		}
	})
}
