package display

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Age says how old an unfinished record is.
func Age(u *adminapi.Unfinished, now time.Time) string {
	if u.Time.IsZero() {
		return "?"
	}
	return Seconds(max(now.Sub(u.Time), 0).Milliseconds())
}

// HeldBy says who or what an unfinished record waits for.
func HeldBy(u *adminapi.Unfinished) string {
	switch {
	case u.DeadLetter:
		return "(its dead letter is due)"
	case u.Member == "":
		return "(no member)"
	}
	return u.Member
}

// DroppingLetters says how many dead letters a reset drops before they are written. It is empty if it drops none.
func DroppingLetters(req adminapi.ResetRequest, resets []adminapi.OffsetReset) string {
	var n int64
	for _, r := range resets {
		n += r.DueLetters
	}
	verb := "will"
	if n == 0 {
		return ""
	} else if req.DryRun {
		verb = "would"
	}
	return fmt.Sprintf("%s %s get no dead letter", Counted(n, "given-up record"), verb)
}

// LeavingRanges warns of the reset of one range, if that is where a share group begins. Otherwise it is empty.
func LeavingRanges(ctx context.Context, nodes *fleet.Fleet, req adminapi.ResetRequest,
	resets []adminapi.OffsetReset) string {
	if req.Range == adminapi.AllRanges || len(resets) == 0 || resets[0].Before >= 0 {
		return ""
	}
	g, err := fleet.Ask(ctx, nodes, fleet.AskTime, adminapi.GetGroup, adminapi.GroupRequest{ID: req.Group})
	if err != nil || g.Kind != adminapi.KindShare || share.Parse(g.Config).Earliest {
		return ""
	}
	return fmt.Sprintf("if %s has other ranges that the group has not read, it begins at their end, or as %s says: "+
		"reset those too", req.Topic, share.SettingReset)
}

// LosingLetterTopic says which groups depend on a topic that is to be deleted. It is empty if none does.
func LosingLetterTopic(t *adminapi.TopicDetail) string {
	if len(t.DeadLettersOf) == 0 {
		return ""
	}
	var quoted []string
	for _, id := range t.DeadLettersOf {
		quoted = append(quoted, strconv.Quote(id))
	}
	return fmt.Sprintf("It takes the dead letters of %s, whose queues stop when too many of those wait",
		phrase.SomeOf(quoted))
}
