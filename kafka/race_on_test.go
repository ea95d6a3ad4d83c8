//go:build race

package kafka

// raceEnabled matters to memory tests: the race detector makes sync.Pool drop items, and uses extra memory.
const raceEnabled = true
