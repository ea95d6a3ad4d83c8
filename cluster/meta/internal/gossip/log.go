package gossip

import (
	"log"
	"net/netip"
	"strings"
	"unicode"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/loglimit"
)

// listLog writes memberlist's lines to the log. Anyone who can reach the gossip port can cause most of them, so
// they are counted by address and kind.
type listLog struct {
	log    hclog.Logger
	counts *loglimit.ByAddress
}

func newListLog(to hclog.Logger) *listLog {
	return &listLog{log: to, counts: loglimit.New(to)}
}

func (g *listLog) standard() *log.Logger { return log.New(g, "", 0) }

var logLevels = map[string]hclog.Level{
	"[DEBUG]": hclog.Debug, "[INFO]": hclog.Info, "[WARN]": hclog.Warn, "[ERR]": hclog.Error, "[ERROR]": hclog.Error,
}

// Write implements io.Writer. Each call is one line, like "[ERR] memberlist: failed to receive: EOF
// from=10.0.0.7:41234".
func (g *listLog) Write(p []byte) (int, error) {
	level, text := hclog.Info, strings.TrimSpace(string(p))
	if word, rest, ok := strings.Cut(text, " "); ok && logLevels[word] != hclog.NoLevel {
		level, text = logLevels[word], rest
	}
	text = strings.TrimPrefix(text, "memberlist: ")
	if level == hclog.Debug {
		g.log.Debug(text)
		return len(p), nil
	}
	remote := ""
	if i := strings.LastIndex(text, "from="); i >= 0 {
		word, _, _ := strings.Cut(text[i+len("from="):], " ")
		if _, err := netip.ParseAddrPort(word); err == nil {
			remote = word
		}
	}
	g.counts.Log(level, remote, "memberlist: "+kindOfLine(text), "detail", text)
	return len(p), nil
}

// kindOfLine returns the first words of a line, as far as they are memberlist's own. The rest may have names and
// numbers that a stranger has chosen.
func kindOfLine(text string) string {
	const most = 4
	words := strings.Fields(text)
	for i, word := range words {
		last := strings.HasSuffix(word, ":")
		if i == most || strings.ContainsFunc(strings.TrimSuffix(word, ":"),
			func(r rune) bool { return !unicode.IsLetter(r) && r != '/' }) {
			words = words[:i]
			break
		}
		if last {
			words = words[:i+1]
			break
		}
	}
	return strings.TrimSuffix(strings.Join(words, " "), ":")
}
