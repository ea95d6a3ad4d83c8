package protobuf

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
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
  google.protobuf.Struct free = 8; oneof pay { float cash = 9; bytes card = 10; }
}
message Tree { repeated Tree children = 1; }
message Maps {
  map<int32, confluent.type.Decimal> prices = 1;
  repeated .shop.Maps.TagsEntry tags = 2;
  message TagsEntry { option map_entry = true; string key = 1; string value = 2; }
}
enum State { OPEN = 0; PAID = 1; }`

func shop(t testing.TB) *Schema {
	t.Helper()
	s, err := Parse(t.Context(), file, map[string]string{"user.proto": `package shop; message User { optional int32 id = 1; }`})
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
	{"Maps", "0206", "0a09080112050a0105100112060a0161120162", `{"prices":{"1":5},"tags":{"a":"b"}}`},
}

func TestSchema_ReadsAndWritesEachType(t *testing.T) {
	s := shop(t)
	for _, c := range samples {
		indexes, _ := hex.DecodeString(c.indexes)
		data, _ := hex.DecodeString(c.hex)
		if got, err := s.AppendJSON(nil, append(indexes, data...)); string(got) != c.json || err != nil {
			t.Errorf("read %s, %v; want %s", got, err, c.json)
		}
		if got, err := s.AppendJSONAt(nil, indexes, data); string(got) != c.json || err != nil {
			t.Errorf("with the indexes in a header, read %s, %v; want %s", got, err, c.json)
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
		"08051801":                 `{"order_id":5,"note":"","state":"PAID"}`, // without indexes
	} {
		raw, _ := hex.DecodeString(data)
		if got, err := shop(t).AppendJSON(nil, raw); string(got) != want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", data, got, err, want)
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
		_, err := s.AppendJSON(nil, data)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || !strings.Contains(err.Error(), c.want) || used > 1<<20 {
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
	for text, want := range map[string]string{`{"order":1}`: `shop.Plain: unknown field "order"`, `{"order_id":1.5}`: "1.5",
		`{"@unknown":"eAU="}`: "unknown field", `{"state":"open"}`: "invalid value", `[]`: "unexpected token"} {
		if _, err := m.AppendBinary(nil, []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestParse_ReadsNoFile(t *testing.T) {
	if _, err := Parse(t.Context(), `import "schema.go";`, nil); err == nil || !strings.Contains(err.Error(), "no reference") {
		t.Errorf("got %v", err)
	}
}

func FuzzSchema(f *testing.F) {
	for _, c := range samples {
		data, _ := hex.DecodeString(c.indexes + c.hex)
		f.Add(data)
		f.Add([]byte(c.json))
	}
	s := shop(f)
	rich, _ := s.Message("Rich")
	f.Fuzz(func(t *testing.T, data []byte) {
		if text, err := s.AppendJSON(nil, data); err == nil && !json.Valid(text) {
			t.Fatalf("%q is not JSON", text)
		}
		if written, err := rich.AppendBinary([]byte{2, 2}, data); err == nil {
			if _, err := s.AppendJSON(nil, written); err != nil && !strings.Contains(err.Error(), "digits") {
				t.Fatalf("can't read what was written for %q: %v", data, err)
			}
		}
	})
}
