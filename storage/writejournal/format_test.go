package writejournal

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

var testSalt = salt([]byte("testsalt"))

func testBlock(i int) Block {
	return Block{Range: vtop.Range{Topic: vtop.UUID{1}, Index: int32(i)}, Tag: 3, Segment: 4, Pos: 5, Durable: 6,
		Data: []byte("data")}
}

func encodeBlocks(s salt, blocks ...Block) (b []byte) {
	for _, block := range blocks {
		b = appendBlock(b, block)
	}
	setSalt(b, s)
	return b
}

func fileOf(blocks []byte) []byte { return append(bytes.Repeat(testSalt[:], headerSize/8), blocks...) }

func TestFormat_Golden(t *testing.T) {
	const want = "7465737473616c74" + "72c59c34" + "00000004" + "0100000000000000000000000000000000000002" +
		"0000000000000003" + "0000000000000004" + "0000000000000005" + "0000000000000006" + "64617461"
	if got := hex.EncodeToString(encodeBlocks(testSalt, testBlock(2))); got != want {
		t.Errorf("the block is %s, want %s", got, want)
	}
}

// Files of one size keep version 1, which every release reads.
func TestState_Golden(t *testing.T) {
	const salts = "7465737473616c74" + "0100000000000000"
	for want, sizes := range map[string][2]int64{
		"00000001" + "0000001a" + salts + "0000000000003000" + "2f6a":                      {0x3000, 0x3000},
		"00000002" + "00000022" + salts + "0000000000003000" + "0000000000005000" + "2f6a": {0x3000, 0x5000},
	} {
		st := state{[2]salt{testSalt, {1}}, sizes, "/j"}
		data := st.encode()
		if got := hex.EncodeToString(data[len(magicState) : len(data)-4]); got != want {
			t.Errorf("the state is %s, want %s", got, want)
		}
		if got, err := decodeState(data); err != nil || got != st {
			t.Errorf("got %v and error %v, want %v", got, err, st)
		}
	}
}

// A changed byte costs only its own block, and a block from an earlier use of the file is never returned.
func TestParseFile_SkipsOnlyBadBlocks(t *testing.T) {
	blocks := []Block{testBlock(0), testBlock(1), testBlock(2)}
	file := fileOf(encodeBlocks(testSalt, blocks...))
	for at := range file {
		changed := slices.Concat(file, encodeBlocks(salt{1}, testBlock(3)))
		changed[at] ^= 0x10
		want := slices.Clone(blocks)
		if i := (at - headerSize) / (blockHeader + 4); at >= headerSize {
			want = slices.Delete(want, i, i+1)
		}
		if got, err := parseFile(changed, testSalt); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("byte %d changed: got %v and error %v, want %v", at, got, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(encodeBlocks(testSalt, testBlock(0), testBlock(1)))
	f.Add(state{[2]salt{testSalt}, [2]int64{MinFileBytes, MinFileBytes}, "/journal"}.encode())
	f.Add(state{[2]salt{testSalt, {1}}, [2]int64{MinFileBytes, MaxFileBytes}, "/journal"}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if st, err := decodeState(data); err == nil && !bytes.Equal(st.encode(), data) {
			t.Errorf("state %v has another encoding", st)
		}
		_, _ = parseFile(data, testSalt)
		blocks, _ := parseFile(fileOf(data), testSalt)
		for _, b := range blocks {
			if !bytes.Contains(data, encodeBlocks(testSalt, b)) {
				t.Errorf("block %v is not in the file", b)
			}
		}
	})
}
