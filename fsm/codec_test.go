package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/vtop-log/vtop"
)

// fields is a struct as it is encoded: its values by key.
type fields = map[int]any

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	b, err := encoder.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// encodedTypes returns the types of all commands, all records, and the outcome.
func encodedTypes(t *testing.T) (types []reflect.Type) {
	for _, kind := range recordKinds {
		types = append(types, kind.typ)
	}
	types = append(types, reflect.TypeFor[Outcome]())
	for _, cmd := range samples() {
		types = append(types, reflect.TypeOf(cmd).Elem())
	}
	return types
}

// The library silently omits unexported fields, and fields that share a key. The golden file also pins the keys of
// fields that no sample sets. After a rename, only the name in it may change. A key above the first level has @LEVEL.
func TestCodec_EveryFieldHasItsOwnKey(t *testing.T) {
	computed := []string{"Group.Slot", "Group.Members", "Group.Offsets", "Group.Bytes", "GroupLogEntry.slot",
		"Topic.withDefaults", "groupOffset.position"}
	seen := map[reflect.Type]bool{}
	var lines []string
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ] {
			return
		}
		seen[typ] = true
		line, keys := typ.String(), map[int]bool{}
		for f := range typ.Fields() {
			name := typ.Name() + "." + f.Name
			if slices.Contains(computed, name) {
				continue
			}
			number, options, _ := strings.Cut(f.Tag.Get("cbor"), ",")
			key, err := strconv.Atoi(number)
			if err != nil || keys[key] || !strings.HasPrefix(options, "keyasint,omitempty") || !f.IsExported() {
				t.Errorf("%s has the tag %q: want an exported field with a unique number, keyasint and omitempty", name, f.Tag)
			}
			keys[key] = true
			line += fmt.Sprintf(" %d:%s", key, f.Name)
			if level := Level(featureOf(f).Level()); level > LevelFirst {
				line += fmt.Sprintf("@%d", level)
			}
			visit(f.Type)
		}
		lines = append(lines, line+"\n")
	}
	for _, typ := range encodedTypes(t) {
		visit(typ)
	}
	slices.Sort(lines)
	compareGolden(t, "testdata/keys.golden", []byte(strings.Join(lines, "")))
}

// fill sets v to a random value. Zero values are frequent. With empty set, lists and maps without elements are empty
// instead of nil.
func fill(v reflect.Value, random *rand.Rand, empty bool) {
	n := random.IntN(3)
	switch v.Kind() {
	case reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() {
				fill(field, random, empty)
			}
		}
	case reflect.Pointer:
		if n > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(v.Elem(), random, empty)
		}
	case reflect.Slice:
		if n > 0 || empty {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range n {
			fill(v.Index(i), random, empty)
		}
	case reflect.Map:
		if n > 0 || empty {
			v.Set(reflect.MakeMap(v.Type()))
		}
		for key, value := range []map[string]string{{}, {"": ""}, {"a": "1", "bb": "2", "c": "\xff"}}[n] {
			element := reflect.ValueOf(value)
			if !element.CanConvert(v.Type().Elem()) {
				element = reflect.New(v.Type().Elem()).Elem()
				fill(element, rand.New(rand.NewPCG(uint64(len(key)), 0)), empty) // independent of the map order
			}
			v.SetMapIndex(reflect.ValueOf(key), element.Convert(v.Type().Elem()))
		}
	case reflect.Array:
		v.Index(0).SetUint(uint64(n))
	case reflect.String:
		v.SetString([]string{"", "", "a\xff"}[n])
	case reflect.Bool:
		v.SetBool(n == 2)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt([]int64{0, 0, -1}[n])
	default:
		v.SetUint([]uint64{0, 0, 200}[n])
	}
}

// A node stops if it cannot read a committed command, so unmarshal must accept everything that the encoder writes. Nil
// and empty must give the same bytes, because a node that has loaded a snapshot has nil where others have empty.
func TestCodec_ReadsEverythingThatItWrites(t *testing.T) {
	for _, typ := range encodedTypes(t) {
		for seed := range uint64(300) {
			withNil, withEmpty := reflect.New(typ), reflect.New(typ)
			fill(withNil.Elem(), rand.New(rand.NewPCG(seed, 0)), false)
			fill(withEmpty.Elem(), rand.New(rand.NewPCG(seed, 0)), true)
			b := marshal(t, withNil.Interface())
			if other := marshal(t, withEmpty.Interface()); !bytes.Equal(b, other) {
				t.Fatalf("%s, seed %d: %x with nil, %x with empty", typ, seed, b, other)
			}
			if err := unmarshal(b, reflect.New(typ).Interface()); err != nil {
				t.Fatalf("%s, seed %d: %v", typ, seed, err)
			}
		}
	}
}

func TestCodec_ReadsTheLongestEpochTable(t *testing.T) {
	r := &Range{Epochs: slices.Repeat(vtop.EpochTable{{Epoch: math.MaxInt32, Start: math.MaxInt64}}, MaxEpochs)}
	b := marshal(t, r)
	if err := unmarshal(b, new(Range)); err != nil || len(b) > MaxRecord {
		t.Errorf("%d bytes, at most %d: %v", len(b), MaxRecord, err)
	}
}

func TestDecode_DoesNotAliasItsInput(t *testing.T) {
	for _, cmd := range samples() {
		b := mustEncode(t, cmd)
		back, err := Decode(b)
		clear(b)
		if err != nil || !reflect.DeepEqual(cmd, back) {
			t.Errorf("wrote %+v, read %+v (%v)", cmd, back, err)
		}
	}
}

// An element of one byte can decode to a large struct, and a length can be wrong (I13).
func TestDecode_AllocationIsBoundedByTheInput(t *testing.T) {
	const updateRepairs, updateGroups, n = 20, 27, 100_000
	list := func(n int, element byte) cbor.RawMessage {
		return append(binary.BigEndian.AppendUint32([]byte{0x9a}, uint32(n)), bytes.Repeat([]byte{element}, n)...)
	}
	command := func(op byte, body fields) []byte { return append([]byte{commandFormat, 0, op}, marshal(t, body)...) }
	const emptyStruct, number = 0xa0, 0x01
	tooLong := append([]byte{commandFormat, 0, updateRepairs, 0xa1, 3}, list(maxListLength+1, emptyStruct)...)
	for name, c := range map[string]struct {
		b       []byte
		perByte int
	}{
		"empty repair updates":       {command(updateRepairs, fields{3: list(n, emptyStruct)}), 256},
		"empty members":              {command(updateGroups, fields{4: []fields{{6: list(n, emptyStruct)}}}), 256},
		"elements of the wrong type": {command(updateRepairs, fields{3: list(n, number)}), 384},
		"a list that is cut":         {command(updateRepairs, fields{3: list(n, emptyStruct)})[:n], 1},
		"a list above the limit":     {tooLong, 1},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Decode(c.b)
		runtime.ReadMemStats(&after)
		got := int(after.TotalAlloc - before.TotalAlloc)
		if got > c.perByte*len(c.b) {
			t.Errorf("%s: %d bytes allocated %d, want at most %d for each (%v)", name, len(c.b), got, c.perByte, err)
		}
	}
}

func TestResult_IgnoresFieldsOfNewerBuilds(t *testing.T) {
	o, err := DecodeResult(marshal(t, fields{1: 7, 3: []fields{{2: 3, 100: 1}}, 100: 1}))
	if want := (Outcome{Index: 7, Items: []Item{{Epoch: 3}}}); err != nil || !reflect.DeepEqual(o, want) {
		t.Errorf("read %+v (%v), want %+v", o, err, want)
	}
}
