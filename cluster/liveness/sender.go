package liveness

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// SenderConfig configures a Sender.
type SenderConfig struct {
	// Interval is the time between two beats.
	Interval time.Duration
	// AckTimeout is how long to wait for an acknowledgement of any voter before all streams are opened again. 0
	// waits until TCP gives up, which may take 15 minutes.
	AckTimeout time.Duration
	// Leads reports whether this node is the Raft leader, whose beats no voter acknowledges. Optional.
	Leads func() bool
	// Voters returns the present Raft voters without this node.
	Voters func() []transport.Target
	// Dial opens a heartbeat stream.
	Dial func(context.Context, transport.Target) (*transport.Stream, error)
	// Beat returns the node's report about itself. The sender sets Seq and SentNs.
	Beat func() *peerpb.Beat
	// Extend is called when a verified Raft leader has acknowledged a beat. sent is when the beat was sent.
	Extend func(sent time.Duration)
	// Time is called when a voter has reported its wall clock in answer to a beat. Optional.
	Time func(voter vtop.NodeName, sent time.Duration, r wallclock.Report)
	// Gone is called when a voter's port refuses connections, so its process is not running.
	Gone  func(vtop.NodeName)
	Clock func() time.Duration
	Log   hclog.Logger
}

// Sender has one heartbeat stream to every Raft voter.
type Sender struct {
	cfg    SenderConfig
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	// acked is when any voter acknowledged a beat last, by Clock.
	acked atomic.Int64

	mu    sync.Mutex
	links map[vtop.NodeName]*link
}

// link is the stream to one voter.
type link struct {
	target transport.Target
	cancel context.CancelFunc
	poke   wait.Signal // send a beat immediately
	// answered is when the voter last sent anything, by Clock.
	answered atomic.Int64
}

// StartSender starts sending beats. Close stops it.
func StartSender(cfg SenderConfig) *Sender {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sender{cfg: cfg, ctx: ctx, cancel: cancel, links: map[vtop.NodeName]*link{}}
	s.wg.Go(s.followVoters)
	return s
}

// Close closes all streams and waits for their goroutines. Extend and Gone are not called afterwards.
func (s *Sender) Close() {
	s.cancel()
	s.wg.Wait()
}

// Now sends a beat to every voter immediately, for news that should not wait for the next interval.
func (s *Sender) Now() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.links {
		l.poke.Send()
	}
}

func (s *Sender) followVoters() {
	for {
		s.adjust(s.cfg.Voters())
		if wait.Sleep(s.ctx, wait.UntilTick(s.cfg.Interval)) != nil {
			return
		}
	}
}

// adjust opens links to new voters, and closes links to voters that were removed or have another address.
func (s *Sender) adjust(voters []transport.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	want := map[vtop.NodeName]transport.Target{}
	for _, v := range voters {
		want[v.Name] = v
	}
	for name, l := range s.links {
		if want[name] != l.target {
			l.cancel()
			delete(s.links, name)
		}
	}
	for name, target := range want {
		if s.links[name] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(s.ctx)
		l := &link{target: target, cancel: cancel, poke: wait.NewSignal()}
		s.links[name] = l
		s.wg.Go(func() { s.keep(ctx, l) })
	}
}

// keep maintains a stream to the voter, and reopens it when needed, until ctx ends.
func (s *Sender) keep(ctx context.Context, l *link) {
	defer l.cancel()
	pause := wait.Backoff{Min: s.cfg.Interval / 4, Max: 2 * s.cfg.Interval}
	for ctx.Err() == nil {
		started := s.cfg.Clock()
		err := s.beat(ctx, l)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			s.cfg.Gone(l.target.Name)
		}
		s.cfg.Log.Debug("heartbeat stream ended", "voter", l.target.Name, "error", err)
		if s.cfg.Clock()-started > time.Second {
			pause.Reset() // it worked for a while: retry immediately
		} else if pause.Sleep(ctx) != nil {
			return
		}
	}
}

// sentRing stores when the last beats were sent. Acknowledgements of older beats are ignored.
type sentRing struct {
	mu   sync.Mutex
	sent [64]struct {
		seq uint64
		at  time.Duration
	}
}

func (r *sentRing) put(seq uint64, at time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := &r.sent[seq%uint64(len(r.sent))]
	e.seq, e.at = seq, at
}

func (r *sentRing) get(seq uint64) (time.Duration, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.sent[seq%uint64(len(r.sent))]
	return e.at, e.seq == seq && seq != 0
}

// beat sends beats over one stream until it breaks.
func (s *Sender) beat(ctx context.Context, l *link) error {
	stream, err := s.cfg.Dial(ctx, l.target)
	if err != nil {
		return err
	}
	ring := &sentRing{}
	received := make(chan error, 1)
	go func() { received <- s.receive(stream, l, ring) }()
	err = s.send(ctx, stream, l, ring, received)
	_ = stream.Close() // ends receive too
	<-received
	return err
}

// errSilent ends a stream that is open but gets no answers.
var errSilent = errors.New("beats get no answer")

// silent reports whether a stream should be opened again, because TCP may take minutes to resume it. That is the case
// for all streams if no voter has acknowledged a beat for AckTimeout, since the one to the Raft leader must be broken.
// Only the leader acknowledges beats, so a single stream is judged by the rarer answers with the time of day.
//
// The Raft leader itself gets no acknowledgements, so it also gives up a stream that has never had an answer.
func (s *Sender) silent(l *link, opened time.Duration) bool {
	now, answered, limit := s.cfg.Clock(), time.Duration(l.answered.Load()), s.cfg.AckTimeout
	leads := s.cfg.Leads != nil && s.cfg.Leads()
	if leads {
		s.acked.Store(int64(now)) // the next leader gets the full timeout
	}
	unacknowledged := now-max(opened, time.Duration(s.acked.Load())) > limit
	unanswered := (leads || answered >= opened) && now-max(opened, answered) > limit+timeEvery*s.cfg.Interval
	return limit > 0 && (unacknowledged || unanswered)
}

func (s *Sender) send(ctx context.Context, stream *transport.Stream, l *link, ring *sentRing,
	received chan error) error {
	opened := s.cfg.Clock()
	for seq := uint64(1); ; seq++ {
		if s.silent(l, opened) {
			return errSilent
		}
		beat := s.cfg.Beat()
		now := s.cfg.Clock()
		beat.Seq, beat.SentNs = seq, int64(now)
		ring.put(seq, now)
		if err := errors.Join(stream.SendControl(beat), stream.Flush()); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-received:
			received <- err
			return err
		case <-time.After(wait.UntilTick(s.cfg.Interval)):
		case <-l.poke:
		}
	}
}

func (s *Sender) receive(stream *transport.Stream, l *link, ring *sentRing) error {
	for {
		msg, err := recvControl(stream)
		if err != nil {
			return err
		}
		ack, ok := msg.(*peerpb.BeatAck)
		if !ok {
			continue
		}
		l.answered.Store(int64(s.cfg.Clock()))
		at, sent := ring.get(ack.GetSeq())
		if sent && ack.GetUnixMs() != 0 && s.cfg.Time != nil {
			s.cfg.Time(l.target.Name, at, reportOf(ack))
		}
		if !ack.GetLeader() || !ack.GetQuorumVerified() {
			continue
		}
		s.acked.Store(int64(s.cfg.Clock()))
		if sent {
			s.cfg.Extend(at)
		}
	}
}

func reportOf(ack *peerpb.BeatAck) wallclock.Report {
	if ack.GetUnixMs() < 0 {
		return wallclock.Report{}
	}
	return wallclock.Report{Time: time.UnixMilli(ack.GetUnixMs()),
		Steady: time.Duration(ack.GetSteadyMs()) * time.Millisecond}
}
