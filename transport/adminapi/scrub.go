package adminapi

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// Verdicts of a scrub.
const (
	ScrubOK = "ok"
	// ScrubBad: the bytes differ from the root in the catalogue, or cannot be read.
	ScrubBad = "bad"
	// ScrubUnknown: no hash is available, or the node did not respond. It never counts as ok (I12).
	ScrubUnknown = "unknown"
)

// ScrubRequest selects the ranges to verify. An empty topic selects all ranges.
type ScrubRequest struct {
	// Topic is the name of a topic.
	Topic string `json:"topic,omitempty"`
	// Range is a range number, or -1 for all ranges of the topic. A body without it selects all ranges too.
	Range int32 `json:"range"`
	// MaxRate is in bytes per second for each node; 0 lets the node choose.
	MaxRate int64 `json:"max_rate,omitempty"`
}

// ScrubVerdict is the result for one segment of one replica.
type ScrubVerdict struct {
	// Range is TOPIC/N.
	Range     string `json:"range"`
	Node      string `json:"node"`
	ReplicaID uint64 `json:"replica_id"`
	Base      int64  `json:"base"`
	End       int64  `json:"end"`
	Bytes     int64  `json:"bytes"`
	// Verdict is ok, bad or unknown; Reason says why it is not ok.
	Verdict string `json:"verdict"`
	Reason  string `json:"reason,omitempty"`
	// Want is the root hash in the catalogue; Found is the hash of the data. Each is empty if not available.
	Want  string `json:"want,omitempty"`
	Found string `json:"found,omitempty"`
}

// ScrubSummary counts the verdicts.
type ScrubSummary struct {
	OK      int   `json:"ok"`
	Bad     int   `json:"bad"`
	Unknown int   `json:"unknown"`
	Bytes   int64 `json:"bytes"`
}

// Add counts one verdict. An unrecognised verdict counts as unknown.
func (s *ScrubSummary) Add(v ScrubVerdict) {
	s.Bytes += v.Bytes
	switch v.Verdict {
	case ScrubOK:
		s.OK++
	case ScrubBad:
		s.Bad++
	default:
		s.Unknown++
	}
}

// scrubLine is one line of the response, which uses JSON Lines: a verdict, an empty object as a keepalive, or the
// final summary or error. A response without a final line was cut off.
type scrubLine struct {
	Verdict *ScrubVerdict `json:"verdict,omitempty"`
	Summary *ScrubSummary `json:"summary,omitempty"`
	Error   *Error        `json:"error,omitempty"`
}

// Limits of a streamed response.
const (
	scrubPulse   = 5 * time.Second
	scrubSilence = time.Minute
	maxScrubLine = 64 << 10
	maxReason    = 4 << 10
)

// ScrubRoute is a call that streams results while the replicas are read. Only its context limits its total duration.
type ScrubRoute struct {
	Path    string
	Callers Callers
}

// scrub calls found for each segment of each selected replica, in any order but never concurrently. It stops if found
// returns an error.
type scrub func(ctx context.Context, req ScrubRequest, found func(ScrubVerdict) error) error

// Handle registers the handler for the call.
func (s ScrubRoute) Handle(server *Server, run scrub) {
	handle(server, http.MethodPost, s.Path, s.Callers,
		func(w http.ResponseWriter, r *http.Request, req ScrubRequest, done func(error)) {
			serveScrub(w, r, req, run, done)
		})
}

// setDefaults keeps a request without a range from reporting on range 0 as if that were the topic.
func (req *ScrubRequest) setDefaults() { req.Range = AllRanges }

func (req *ScrubRequest) check() error {
	if req.Range < -1 || req.MaxRate < 0 || req.Topic == "" && req.Range > -1 {
		return Errorf(CodeInvalid, "topic %q, range %d, max_rate %d: want a topic, -1 for all of its ranges, and a rate "+
			"from 0", req.Topic, req.Range, req.MaxRate)
	}
	return nil
}

func serveScrub(w http.ResponseWriter, r *http.Request, req ScrubRequest, run scrub, done func(error)) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	// The server's own read deadline would end the context in the middle of a long answer.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	out := &lines{w: w, ctl: http.NewResponseController(w)}
	w.Header().Set("Content-Type", "application/jsonl")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	var pulse sync.WaitGroup
	pulse.Go(func() { out.pulse(ctx, cancel) })
	var sum ScrubSummary
	err := run(ctx, req, func(v ScrubVerdict) error {
		sum.Add(v)
		v.Reason = v.Reason[:min(len(v.Reason), maxReason)]
		return out.write(scrubLine{Verdict: &v})
	})
	cancel()
	pulse.Wait()
	done(err)
	last := scrubLine{Summary: &sum}
	if err != nil {
		e := *asError(err)
		e.Message = e.Message[:min(len(e.Message), maxReason)]
		last = scrubLine{Error: &e}
	}
	_ = out.write(last) // fails only if the client has disconnected
}

// lines writes and flushes JSON lines. A write fails if the client stops reading.
type lines struct {
	ctl *http.ResponseController
	mu  sync.Mutex
	w   http.ResponseWriter
}

func (l *lines) write(v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.ctl.SetWriteDeadline(time.Now().Add(scrubSilence)) // the write below reports a broken connection
	_, err = l.w.Write(append(data, '\n'))
	return errors.Join(err, l.ctl.Flush())
}

// pulse sends keepalives periodically, and calls gone if a write fails.
func (l *lines) pulse(ctx context.Context, gone func()) {
	tick := time.NewTicker(scrubPulse)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if l.write(scrubLine{}) != nil {
				gone()
				return
			}
		}
	}
}

// Call makes the call, and calls found for each verdict as it arrives, in this goroutine. It ends early with found's
// error.
func (s ScrubRoute) Call(ctx context.Context, c *Client, req ScrubRequest,
	found func(ScrubVerdict) error) (*ScrubSummary, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := time.AfterFunc(scrubSilence, cancel)
	defer watch.Stop()
	body, err := c.send(ctx, http.MethodPost, s.Path, req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	in := bufio.NewScanner(body)
	in.Buffer(nil, maxScrubLine)
	for ; in.Scan(); watch.Reset(scrubSilence) {
		watch.Stop()
		var line scrubLine
		if err := json.Unmarshal(in.Bytes(), &line); err != nil {
			return nil, Errorf(CodeInternal, "can't decode the response from %s: %v", c.base, err)
		}
		switch {
		case line.Error != nil:
			return nil, line.Error
		case line.Summary != nil:
			return line.Summary, nil
		case line.Verdict != nil:
			if err := found(*line.Verdict); err != nil {
				return nil, err
			}
		}
	}
	err = in.Err()
	if err == nil {
		err = io.ErrUnexpectedEOF
	}
	return nil, Errorf(CodeUnreachable, "response from %s was cut off: %v", c.base, err).
		WithHint("the results so far are valid; run the scrub again to check the rest")
}
