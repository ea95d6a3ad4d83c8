package raftnode

import (
	"bytes"
	"regexp"
)

// noisyMessage matches the messages that hashicorp/raft logs several times per second while a peer is down, or at
// every start and stop. They would hide the line that explains the cause.
var (
	noisyMessage = regexp.MustCompile(`(?:^\S+ \[\w+\] +\S+: |"@message":")failed to (appendEntries to|heartbeat to|` +
		`make requestVote RPC|contact|decode incoming command|accept connection)`)
	peerField = regexp.MustCompile(`\b(?:peer|target|server-id)(?:=|":)(?:"[^"]*"|\{[^}]*\}|\S+)`)
)

// NoisyLine reports whether a formatted line of the log is one that Raft repeats. The fields of such lines vary, so key
// has only the message and the peer. Lines with the same key are duplicates.
func NoisyLine(line []byte) (key string, noisy bool) {
	if !bytes.Contains(line, []byte("failed to ")) { // much faster than the regular expression
		return "", false
	}
	m := noisyMessage.FindSubmatch(line)
	if m == nil {
		return "", false
	}
	return string(m[1]) + string(peerField.Find(line)), true
}
