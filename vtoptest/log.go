package vtoptest

import (
	"io"
	"strings"
	"sync"
)

// recentLines is how much of the log explains a failure.
const recentLines = 30

// clusterLog merges the logs of the nodes. It is safe for concurrent use.
type clusterLog struct {
	mu   sync.Mutex
	out  io.Writer // may be nil
	last []string
}

// of returns the log of one node, which must write complete lines.
func (l *clusterLog) of(name string) io.Writer { return nodeLog{l, name} }

type nodeLog struct {
	*clusterLog
	name string
}

func (l nodeLog) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	line := l.name + " " + string(text)
	l.last = append(l.last[max(0, len(l.last)-recentLines+1):], line)
	if l.out != nil {
		_, _ = io.WriteString(l.out, line) // a node works without its log
	}
	return len(text), nil
}

// recent returns the last lines, for the end of a message.
func (l *clusterLog) recent() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return "\nThe last lines of the log:\n" + strings.Join(l.last, "")
}

// close ends the writes to Config.Log, because the output of a test that is over would panic.
func (l *clusterLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.out = nil
}
