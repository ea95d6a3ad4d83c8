package writejournal

import (
	"bytes"
	"slices"
	"testing"
)

// The last block is found at any distance from the edges of the pieces, and behind any amount of damage.
func TestUsedBytes_EndsWithTheLastBlock(t *testing.T) {
	const piece = 100
	block := encodeBlocks(testSalt, testBlock(0))
	for _, blocks := range [][]byte{nil, block, slices.Concat(block, make([]byte, 3*piece), block)} {
		for rest := range 3 * piece {
			used := fileOf(blocks)
			file := slices.Concat(used, encodeBlocks(salt{1}, slices.Repeat([]Block{testBlock(1)}, 5)...)[:rest])
			got, err := usedBytes(bytes.NewReader(file), int64(len(file)), testSalt, make([]byte, piece))
			if err != nil || got != int64(len(used)) {
				t.Fatalf("%d bytes follow: got %d and error %v, want %d", rest, got, err, len(used))
			}
		}
	}
}

// Whichever byte is damaged, the used part has the same blocks as the entire file.
func TestUsedBytes_LosesNoBlockToDamage(t *testing.T) {
	file := append(fileOf(encodeBlocks(testSalt, testBlock(0), testBlock(1), testBlock(2))), make([]byte, 200)...)
	for at := headerSize; at < len(file); at++ {
		changed := slices.Clone(file)
		changed[at] ^= 0x84
		end, err := usedBytes(bytes.NewReader(changed), int64(len(changed)), testSalt, make([]byte, 100))
		want, _ := parseFile(changed, testSalt)
		if got, _ := parseFile(changed[:end], testSalt); err != nil || len(got) != len(want) {
			t.Fatalf("byte %d changed: got %d blocks and error %v, want %d", at, len(got), err, len(want))
		}
	}
}
