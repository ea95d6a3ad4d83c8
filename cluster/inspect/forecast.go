package inspect

import (
	"fmt"
	"math"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// When retention will delete records that a group has not read, and whether that deserves a warning. All of this is
// pure; readers.go collects the facts.

const (
	// forecastHorizon is how far ahead a loss is reported.
	forecastHorizon = 24 * time.Hour
	// stallTime is how long the members of a group may leave unread records without committing a new offset.
	stallTime = time.Minute
	// A client that assigns ranges itself is no member, and may commit only at its checkpoints. It counts as reading for
	// checkpointTime after its offset was seen to move, and for commitTime after any commit.
	checkpointTime = 10 * time.Minute
	commitTime     = 15 * time.Second
)

// retained is what the leader knows about the log of a range.
type retained struct {
	config   topicconfig.Config
	segments []storage.SegmentInfo
	// sealedAt returns when a segment was sealed, or when it will be at the latest.
	sealedAt func(storage.SegmentInfo) time.Time
	// growth is in offsets per second, without the gaps.
	growth float64
	gaps   gap.List
	// copied is the end of the imported records while retention spares an imports.Backlog, and otherwise 0.
	copied vtop.Offset
}

// expiry says when retention deletes a record.
type expiry struct {
	left time.Duration
	// setting is the limit that is reached first. halfGone is true if the record has used up half of a limit.
	setting  string
	halfGone bool
}

// expiryOf follows the rules of replica.Engine.retain. It returns false if the record is not expected to be deleted.
func (l *retained) expiryOf(offset vtop.Offset, now time.Time) (out expiry, expires bool) {
	if l.copied == 0 || len(l.segments) == 0 {
		return l.expiryAfter(offset, 0, now)
	}
	room, last := l.config.SegmentBytes, offset
	for _, s := range l.segments {
		if s.End > l.copied && room >= 0 {
			room -= s.Bytes
		} else if s.End > l.copied {
			break
		}
		last = max(last, s.End-1)
	}
	return l.expiryAfter(last, max(room, 0), now)
}

// expiryAfter is expiryOf for a record that waits until some more bytes are written.
func (l *retained) expiryAfter(offset vtop.Offset, more int64, now time.Time) (out expiry, expires bool) {
	at, bytes, after := -1, int64(0), int64(0)
	for i, s := range l.segments {
		if bytes += s.Bytes; at >= 0 {
			after += s.Bytes
		} else if offset < s.End {
			at = i
		}
	}
	if at < 0 {
		return out, false
	}
	segment, seconds := l.segments[at], math.Inf(1)
	offsets := l.gaps.Count(l.segments[0].Base, l.segments[len(l.segments)-1].End)
	perSecond := l.growth * float64(bytes) / float64(max(offsets, 1))
	untilSealed, toFill := l.sealedAt(segment).Sub(now).Seconds(), 0.0
	if segment.State == storage.SegmentTail && perSecond > 0 {
		toFill = float64(max(0, l.config.RollBytes()-segment.Bytes))
		untilSealed = min(untilSealed, toFill/perSecond)
	}
	if limit := l.config.RetentionTime; limit >= 0 {
		seconds = untilSealed + limit.Seconds()
		out = expiry{setting: "retention.ms", halfGone: seconds < limit.Seconds()/2}
	}
	if limit := l.config.RetentionBytes; limit >= 0 && (perSecond > 0 || after >= limit) {
		bySize := max(0, untilSealed)
		if after < limit {
			bySize += float64(limit-after) / perSecond
		}
		if out.halfGone = out.halfGone || after > limit/2; bySize < seconds {
			seconds, out.setting = bySize, "retention.bytes"
		}
	}
	if more > 0 {
		seconds, out.halfGone = max(seconds, 0)+float64(more)/max(perSecond, 0), false
	}
	if seconds > forecastHorizon.Seconds() {
		return out, false
	}
	out.left = time.Duration(max(0, seconds) * float64(time.Second))
	return out, true
}

// trend is how a number has changed per second, over about the last five minutes.
type trend struct {
	last            int64
	at              time.Time
	change, seconds float64
}

func (t *trend) observe(value int64, now time.Time) {
	if !t.at.IsZero() {
		passed := now.Sub(t.at).Seconds()
		fade := math.Exp(-passed / (5 * time.Minute).Seconds())
		t.change, t.seconds = t.change*fade+float64(value-t.last), t.seconds*fade+passed
	}
	t.last, t.at = value, now
}

func (t *trend) perSecond() float64 { return t.change / max(t.seconds, 1) }

// position says that the offsets from a group's committed one to before next hold nothing for it. atRecord is true once
// a record was found at next.
type position struct {
	next     vtop.Offset
	atRecord bool
}

// reader is what the leader of a range has observed of one group.
type reader struct {
	offset   vtop.Offset
	position position
	lag      trend
	// movedAt is when the offset last changed, or zero. waitingSince is since when unread records have waited at it.
	movedAt, waitingSince time.Time
	// idle is true if the last search found no record to read.
	idle bool
}

func (r *reader) observe(offset vtop.Offset, lag int64, now time.Time) {
	first := r.lag.at.IsZero()
	if !first && offset != r.offset {
		r.movedAt = now
	}
	if first || offset != r.offset || lag == 0 || r.lag.last == 0 {
		r.waitingSince = now
	}
	r.offset = offset
	r.lag.observe(lag, now)
}

// forecast returns when the group's first unread record expires, and whyAtRisk. advance reads the log, so it is not
// called for a group that keeps reading, or whose offsets are far from their expiry.
func (r *reader) forecast(g *fsm.Group, o *fsm.GroupOffset, log *retained, advance func(position) position,
	now time.Time) (expiry, string) {
	e, expires := log.expiryOf(r.position.next, now)
	if expires && (!r.movedAt.Equal(now) || r.whyAtRisk(g, o, e, now) != "") {
		if r.position = advance(r.position); r.idle {
			r.waitingSince = now
		}
		r.idle = !r.position.atRecord
		e, expires = log.expiryOf(r.position.next, now)
	}
	if !expires || !r.position.atRecord {
		return e, ""
	}
	return e, r.whyAtRisk(g, o, e, now)
}

// whyAtRisk returns why a group is not expected to read a record before it expires, or "" if it is. A group that keeps
// up always has a few unread records, and must not be reported however short the retention is.
func (r *reader) whyAtRisk(g *fsm.Group, o *fsm.GroupOffset, e expiry, now time.Time) string {
	stopped := g.EmptySince > g.CreatedAt && o.CommittedAt <= g.EmptySince
	switch {
	case g.Members > 0 && now.Sub(r.waitingSince) >= stallTime:
		return fmt.Sprintf("its members have committed no new offset for %s", phrase.Roughly(now.Sub(r.waitingSince)))
	case g.Members == 0 && (stopped ||
		now.Sub(r.movedAt) > checkpointTime && now.Sub(time.UnixMilli(o.CommittedAt)) > commitTime):
		return "it has no members"
	case e.halfGone && r.lag.seconds > 0 && r.lag.perSecond() >= 0:
		return "it does not catch up"
	}
	return ""
}
