package protobuf

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

const file = `syntax = "proto3"; package shop;
import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; import "google/protobuf/any.proto";
import "google/protobuf/struct.proto"; import "google/type/date.proto";
import "confluent/meta.proto"; import "confluent/type/decimal.proto"; import "user.proto";
message Plain { int64 order_id = 1 [(confluent.field_meta) = {doc: "x"}]; string note = 2; State state = 3; }
message Rich {
  message Line { uint64 n = 1; }
  optional bool flag = 1; google.protobuf.Timestamp at = 2; google.protobuf.Int64Value big = 3;
  confluent.type.Decimal total = 4; google.protobuf.Any extra = 5; google.type.Date day = 6; User user = 7;
  google.protobuf.Struct free = 8; oneof pay { float cash = 9; bytes card = 10; } optional string last = 11;
}
message Tree { repeated Tree children = 1; }
message Maps {
  map<int32, confluent.type.Decimal> prices = 1;
  repeated .shop.Maps.TagsEntry tags = 2;
  message TagsEntry { option map_entry = true; string key = 1; string value = 2; }
}
message Numbers {
  repeated int32 a = 1; repeated uint32 b = 2; repeated sint32 c = 3; repeated sint64 d = 4; repeated fixed32 e = 5;
  repeated sfixed32 f = 6; repeated fixed64 g = 7; repeated sfixed64 h = 8; repeated double i = 9; repeated bool j = 10;
  map<bool, Numbers> k = 11; oneof o { Numbers l = 12; string m = 13; } Numbers n = 14; User user = 15;
}
enum State { OPEN = 0; PAID = 1; }`

func shop(t testing.TB) *Schema {
	t.Helper()
	s, err := Parse(t.Context(), file, map[string]string{"user.proto": `package shop;
		message User { optional int32 id = 1; optional group G = 2 { repeated int32 n = 3; } extensions 10 to 20; }
		extend User { optional string alias = 10; }`})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The bytes follow from Protobuf's encoding, and begin with the indexes. test/ecosystem compares with real serializers.
var samples = []struct{ message, indexes, hex, json string }{
	{"Plain", "00", "", `{"order_id":0,"note":"","state":"OPEN"}`},
	{"shop.Plain", "00", "08ffffffffffffffff7f1201221807", `{"order_id":9223372036854775807,"note":"\"","state":7}`},
	{"Line", "040200", "08ffffffffffffffffff01", `{"n":18446744073709551615}`},
	{"Rich", "0202", "08001202080a1a020805", `{"flag":false,"at":"1970-01-01T00:00:10Z","big":5}`},
	{"Rich", "0202", "22080a0204e210041802", `{"total":12.50}`},
	{"Rich", "0202", "2a110a0b782f73686f702e5573657212020807", `{"extra":{"@type":"x/shop.User","id":7}}`},
	{"Rich", "0202", "320210023a0208074dcdcccc3d", `{"day":{"year":0,"month":2,"day":0},"user":{"id":7},"cash":0.1}`},
	{"Rich", "0202", "42090a070a016112022001", `{"free":{"a":true}}`},
	{"Rich", "0202", "5201005a0161", `{"card":"AA==","last":"a"}`},
	{"Rich", "0202", "3a081318011802145200", `{"user":{"g":{"n":[1,2]},"[shop.alias]":""}}`},
	{"Numbers", "0208", "0a0affffffffffffffffff011205ffffffff0f1a01032201012a04ffffffff3204ffffffff3a08ffffffffffffffff" +
		"4208ffffffffffffffff4a08000000000000e03f520101", `{"a":[-1],"b":[4294967295],"c":[-2],"d":[-1],"e":[4294967295],` +
		`"f":[-1],"g":[18446744073709551615],"h":[-1],"i":[0.5],"j":[true],"k":{}}`},
	{"Maps", "0206", "0a09080112050a0105100112060a0161120162", `{"prices":{"1":5},"tags":{"a":"b"}}`},
}

func TestSchema_ReadsAndWritesEachType(t *testing.T) {
	s := shop(t)
	for _, c := range samples {
		indexes, _ := hex.DecodeString(c.indexes)
		data, _ := hex.DecodeString(c.hex)
		if got, err := s.Decode(nil, append(indexes, data...)); string(got.JSON) != c.json || err != nil {
			t.Errorf("read %s, %v; want %s", got.JSON, err, c.json)
		}
		if got, err := s.DecodeAt(nil, indexes, data); string(got.JSON) != c.json || err != nil {
			t.Errorf("with the indexes in a header, read %s, %v; want %s", got.JSON, err, c.json)
		}
		m, err := s.Message(c.message)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := m.AppendBinary(nil, []byte(c.json)); !bytes.Equal(got, data) || err != nil {
			t.Errorf("wrote %s as %x, %v; want %s", c.json, got, err, c.hex)
		}
	}
}

func TestSchema_ShowsWhatItDoesNotKnow(t *testing.T) {
	for data, want := range map[string]string{
		"007805":                   `{"order_id":0,"note":"","state":"OPEN","@unknown":"eAU="}`,
		"02022a080a03782f79120101": `{"extra":{"@type":"x/y","@unknown":"AQ=="}}`,
		"0202120708808080808020":   `{"at":{"seconds":1099511627776,"nanos":0}}`,
		"08051202c3bc":             `{"order_id":5,"note":"ü","state":"OPEN"}`, // without indexes
	} {
		raw, _ := hex.DecodeString(data)
		if got, err := shop(t).Decode(nil, raw); string(got.JSON) != want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", data, got.JSON, err, want)
		}
	}
}

func TestSchema_BadDataCostsLittleMemory(t *testing.T) {
	var deep []byte
	for range 2000 {
		deep = protowire.AppendBytes([]byte{0x0a}, deep)
	}
	s := shop(t)
	for name, c := range map[string]struct{ data, want string }{
		"no index":                  {"", "ends before the index"},
		"a missing message":         {"\x02\x20", "no message with the indexes [16]"},
		"no index, and two fit":     {"\x08\x01", "index"},
		"a false length":            {"\x00\x12\xff\xff\xff\xff\x0f", "field 2 of shop.Plain is longer than the data"},
		"a cut number":              {"\x00\x08\xff", "field 1 of shop.Plain is longer than the data"},
		"a string that is not text": {"\x00\x12\x01\xff", "UTF-8"},
		"deep recursion":            {"\x02\x04" + string(deep), "levels deep"},
		"many empty messages":       {"\x02\x04" + strings.Repeat("\x0a\x00", 4<<20), "more than 250000 values"},
		"a huge scale":              {"\x02\x02\x22\x06\x18\xff\xff\xff\xff\x07", "digits"},
	} {
		data := []byte(c.data)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := s.Decode(nil, data)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || !strings.Contains(err.Error(), c.want) ||
			used > 8*jsontext.MaxBytes {
			t.Errorf("%s: got %v after %d KiB, want %q", name, err, used>>10, c.want)
		}
	}
}

func TestMessage_RefusesWhatDoesNotFit(t *testing.T) {
	s := shop(t)
	for _, name := range []string{"", "Absent", "TagsEntry"} {
		if _, err := s.Message(name); err == nil || !strings.Contains(err.Error(), "shop.Plain, shop.Rich") {
			t.Errorf("message %q: got %v", name, err)
		}
	}
	m, _ := s.Message("Plain")
	for text, want := range map[string]string{`{"order":1}`: `shop.Plain: unknown field "order"`,
		`{"order_id":1.5}`:    "1.5",
		`{"@unknown":"eAU="}`: "unknown field", `{"state":"open"}`: "invalid value", `[]`: "unexpected token"} {
		if _, err := m.AppendBinary(nil, []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

// Java counts the messages in the text. Python counts those in the descriptor, which has one more for the map.
func TestSchema_DoesNotGuessAMessageAfterAMap(t *testing.T) {
	s, err := Parse(t.Context(), `syntax = "proto3"; message E { map<string, string> tags = 1;
		message Paid { int64 n = 1; } message Refunded { int64 n = 1; string why = 2; } }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	for data, want := range map[string]string{"\x04\x00\x00\x08\x01": "E.Paid", "\x04\x00\x04\x08\x01": "E.Refunded",
		"\x04\x00\x02\x12\x01x": "E.Refunded", "\x04\x00\x02\x08\x01": ""} {
		if got, err := s.Decode(nil, []byte(data)); got.Message != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", data, got.Message, err, want)
		}
	}
	if _, err := s.Message("Paid"); err == nil || !strings.Contains(err.Error(), "after a map") {
		t.Errorf("got %v", err)
	}
}

// protoc --python_out leaves out the JSON names.
func TestParse_ReadsADescriptorOfPython(t *testing.T) {
	descriptor := "\n\x07m.proto\x22\x1d\n\x01M\x12\x0b\n\x03a_b\x18\x01 \x01(\x03\x12\x0b\n\x03c_d\x18\x02 \x01(\x03b\x06proto3"
	s, err := Parse(t.Context(), base64.StdEncoding.EncodeToString([]byte(descriptor)), nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Decode(nil, []byte{0, 8, 1}); string(got.JSON) != `{"a_b":1,"c_d":0}` || err != nil {
		t.Errorf("got %s, %v", got.JSON, err)
	}
}

func TestParse_ReadsNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "local.proto")
	if err := os.WriteFile(path, []byte("message Local {}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Parse(t.Context(), `import "`+path+`"; message M { optional Local a = 1; }`, nil); err == nil ||
		!strings.Contains(err.Error(), "no reference for its import of "+path) {
		t.Errorf("got %v", err)
	}
}

const proto3 = `syntax = "proto3"; package p; `

var lenientImports = map[string]string{
	"m.proto":     proto3 + `message M { int32 a = 1; int32 b = 2; }`,
	"via.proto":   proto3 + `import public "m.proto";`,
	"m2.proto":    proto3 + `message M { enum E { Z = 0; O = 1; } .p.M.E e = 1; } message Two { M m = 1; }`,
	"color.proto": proto3 + `enum Color { UNKNOWN = 0; RED = 1; }`,
}

// lenient has schemas that registries accept, and their JSON for the number 1 in field 1.
var lenient = map[string]string{
	`edition = "2023"; import "google/protobuf/descriptor.proto"; option features.field_presence = IMPLICIT;
		message M { int32 a = 1; int32 b = 2; }`: `{"a":1,"b":0}`,
	proto3 + `import "m.proto"; import "m2.proto"; message N { M.E e = 1; Two two = 2; M m = 3; }`: `{"e":"O"}`,
	proto3 + `import "m.proto"; message M { E own = 1; .p.M m = 2; enum E { Z = 0; O = 1; } }`:     `{"own":"O"}`,
	proto3 + `import "color.proto"; enum Foo { FOO = 0; FOO_FOO = 1; } message RED { oneof a { Foo a = 1; } }`: `{"a":` +
		`"FOO_FOO"}`,
	proto3 + `import "google/protobuf/descriptor.proto"; import "gone.proto"; message M { int32 a = 1; }
		extend google.protobuf.FieldOptions { bool x = 5000; Gone y = 5000; }`: `{"a":1}`,
	`edition = "2023"; import "google/protobuf/java_features.proto"; message M { int32 a = 1; }
		option features = {[pb.java] {legacy_closed_enum: true}};`: `{"a":1}`,
	proto3 + `import "buf/validate/validate.proto"; import "google/api/annotations.proto";
		extend buf.validate.Int32Rules { optional bool odd = 1001; }
		message M { int32 a = 1 [(buf.validate.field).int32 = {gt: 0, in: [1, 2]}]; }
		service S { rpc Get(M) returns (google.api.HttpBody) { option (google.api.http) = {get: "/"}; } }`: `{"a":1}`,
	proto3 + `extend google.protobuf.FieldOptions { bool pii = 5000; } message M { int32 a = 1 [(pii) = true]; }`: `{"a":1}`,
	proto3 + `import public "m.proto";`:                                                `{"a":1,"b":0}`,
	proto3 + `import public "via.proto"; import "color.proto"; import "color.proto";`:  `{"a":1,"b":0}`,
	proto3 + `import "via.proto"; message N { int32 n = 1; M m = 2; }`:                 `{"n":1}`,
	proto3 + `message M { int32 a = 1 [(confluent.field_meta).tags = ["PII", "]"]]; }`: `{"a":1}`,
	proto3 + `option php_generic_services = true; option java_package = "a"; option java_package = "b";
		message M { option (m).tags = [{a: 1}, {b: "}"}]; /* [ */ // option [
		int32 option = 1 [tags = ["PII"], default = 5, packed = true, retention = NEW]; reserved 1; }`: `{"option":1}`,
	proto3 + `message M { A a = 1; B b = 2; map<int32, B> c = 3; }
		enum A { UNKNOWN = 0; ONE = 1; } enum B { UNKNOWN = 0; }`: `{"a":"ONE","b":"UNKNOWN","c":{}}`,
	proto3 + `import "color.proto"; enum Size { UNKNOWN = 0; M = 1; }
		message M { Size a = 1; Size b = 2; Color c = 3; }`: `{"a":"M","b":"UNKNOWN","c":"UNKNOWN"}`,
	proto3 + `enum E { E_OK = 0; OK = 1; ok = 2; FINE = 1; } message M { E a = 1; }`:           `{"a":"OK"}`,
	proto3 + `enum E { ONE = 1; } message M { E a = 1; E b = 2; }`:                             `{"a":"ONE","b":0}`,
	proto3 + `message M { int32 a_b = 2; int32 aB = 1; }`:                                      `{"a_b":0,"aB":1}`,
	`enum A { X = 0; } enum B { Y = 0; X = 1; } message M { optional B a = 1 [default = X]; }`: `{"a":"X"}`,
	`edition = "2023"; option features.field_presence = IMPLICIT; option features.(pb.cpp).string_type = VIEW;
		message M { int32 a = 1; int32 b = 2; int32 c = 3 [features = {field_presence: EXPLICIT}]; }`: `{"a":1,"b":0}`,
	proto3 + `message M { repeated int32 a = 1 [(x) = [], packed = false]; }`: `{"a":[1]}`,
}

func TestParse_AcceptsWhatRegistriesDo(t *testing.T) {
	for text, want := range lenient {
		s, err := Parse(t.Context(), text, lenientImports)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got, err := s.Decode(nil, []byte{0, 8, 1}); string(got.JSON) != want || err != nil {
			t.Errorf("%s: read %s, %v; want %s", text, got.JSON, err, want)
		}
		m, err := s.Message("")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := m.AppendBinary(nil, []byte(want)); !bytes.Equal(got, []byte{8, 1}) || err != nil {
			t.Errorf("%s: wrote %x, %v", text, got, err)
		}
	}
}

func TestMessage_WritesARenamedValueAnywhere(t *testing.T) {
	s, err := Parse(t.Context(), `import "google/protobuf/any.proto"; enum A { X = 0; } enum B { Y = 0; X = 1; }
		message M { repeated B list = 1; map<string, B> map = 2; optional google.protobuf.Any any = 3; extensions 9; }
		extend M { optional B more = 9; }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"list":["X"],"map":{"k":"X"},"any":{"@type":"x/M","list":["X"],"map":{}},"[more]":"X"}`
	m, _ := s.Message("")
	data, err := m.AppendBinary([]byte{0}, []byte(want))
	if got, _ := s.Decode(nil, data); string(got.JSON) != want || err != nil {
		t.Errorf("got %s, %v", got.JSON, err)
	}
}

func TestSchema_WritesBackWhatItReads(t *testing.T) {
	for text, want := range map[string]string{
		`import "m.proto"; import "m2.proto"; message N { M m = 1; Two two = 2; }`: `{"m":{"a":1,"b":2},` +
			`"two":{"m":{"e":"O"}}}`,
		`import "m.proto"; import "google/protobuf/any.proto"; message N { google.protobuf.Any a = 1; }
			message M { int32 own = 1; }`: `{"a":{"@type":"x/p.M","own":1}}`,
		`import "google/protobuf/struct.proto"; message N { google.protobuf.Value v = 1; }`: `{"v":` +
			`{"nullValue":"NULL_VALUE"}}`,
		`import "google/protobuf/descriptor.proto"; extend google.protobuf.EnumOptions { bool x = 5000; }
			message N { google.protobuf.EnumOptions o = 1; }`: `{"o":{"uninterpreted_option":[],"[p.x]":true}}`,
	} {
		s, err := Parse(t.Context(), proto3+text, lenientImports)
		if err != nil {
			t.Fatal(err)
		}
		m, _ := s.Message("p.N")
		data, err := m.AppendBinary([]byte{0}, []byte(want))
		if got, _ := s.Decode(nil, data); string(got.JSON) != want || err != nil {
			t.Errorf("%s: got %s, %v", text, got.JSON, err)
		}
	}
}

func TestMessage_NamesWhatWasDeclared(t *testing.T) {
	s, err := Parse(t.Context(), proto3+`message M { oneof a { int32 a = 1; int32 b = 2; } }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	m, _ := s.Message("")
	if _, err := m.AppendBinary(nil, []byte(`{"a":1,"b":2}`)); err == nil || !strings.Contains(err.Error(), "p.M.a is") {
		t.Errorf("got %v", err)
	}
}

// Removing the options must not spoil a text that the library parses.
func FuzzParse(f *testing.F) {
	for text := range lenient {
		f.Add(text)
	}
	f.Add(file)
	f.Fuzz(func(t *testing.T, text string) {
		parses := func(text string) (ok bool) {
			defer func() { _ = recover() }() // package schemas guards against the library's panics
			_, err := parser.Parse("", strings.NewReader(text), reporter.NewHandler(nil))
			return err == nil
		}
		if plain := withoutOptions(text); parses(text) && !parses(plain) {
			t.Fatalf("%q becomes %q", text, plain)
		} else if parses(plain) {
			_, _ = Parse(t.Context(), text, lenientImports)
		}
	})
}

// rewritten has the library read and write a message, which merges and drops repeated fields by the rules of Protobuf.
func rewritten(s *Schema, data []byte) (_ []byte, ok bool) {
	indexes, payload, err := cutIndexes(data)
	d := s.messageAt(indexes, true)
	if err != nil || d == nil {
		return nil, false
	}
	defer func() { _ = recover() }() // the library panics if the key of an entry comes again with another wire type
	m := dynamicpb.NewMessage(d)
	if err := (proto.UnmarshalOptions{Resolver: s.types}).Unmarshal(payload, m); err != nil {
		return nil, false
	}
	out, err := proto.MarshalOptions{}.MarshalAppend(bytes.Clone(data[:len(data)-len(payload)]), m)
	return out, err == nil
}

func FuzzSchema(f *testing.F) {
	for _, c := range samples {
		data, _ := hex.DecodeString(c.indexes + c.hex)
		f.Add(data)
		f.Add(append(data, data[len(c.indexes)/2:]...))
		f.Add([]byte(c.json))
	}
	s := shop(f)
	rich, _ := s.Message("Rich")
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := s.Decode(nil, data)
		if err == nil && !json.Valid(got.JSON) {
			t.Fatalf("%q is not JSON", got.JSON)
		}
		if canonical, ok := rewritten(s, data); ok && err == nil && !bytes.Contains(got.JSON, []byte(unknownName)) {
			if want, err := s.Decode(nil, canonical); err != nil || !bytes.Equal(got.JSON, want.JSON) {
				t.Fatalf("%x is read as %s, but the library's %x as %s, %v", data, got.JSON, canonical, want.JSON, err)
			}
		}
		if written, err := rich.AppendBinary([]byte{2, 2}, data); err == nil {
			if _, err := s.Decode(nil, written); err != nil && !strings.Contains(err.Error(), "digits") {
				t.Fatalf("can't read what was written for %q: %v", data, err)
			}
		}
	})
}
