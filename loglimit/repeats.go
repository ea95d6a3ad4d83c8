package loglimit

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// repeatEvery is the time between two equal warnings of Repeats.
const repeatEvery = 15 * time.Second

// Repeats is the log of a loop that retries. It writes a new warning immediately, and the same one again at most every
// 15 seconds. It belongs to one goroutine.
type Repeats struct {
	log  hclog.Logger
	last string
	at   time.Time
}

// NewRepeats returns a Repeats that writes to log.
func NewRepeats(log hclog.Logger) *Repeats { return &Repeats{log: log} }

// Warn logs a warning unless it repeats the previous one. Only the text and the fields of type string are compared.
func (r *Repeats) Warn(text string, args ...any) {
	key := text
	for _, a := range args {
		if s, ok := a.(string); ok {
			key += "\x00" + s
		}
	}
	if key == r.last && time.Since(r.at) < repeatEvery {
		return
	}
	r.last, r.at = key, time.Now()
	r.log.Warn(text, args...)
}
