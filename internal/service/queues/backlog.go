package queues

import (
	"fmt"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// BacklogLoss says what a share group with the given settings loses with its progress in some ranges. It returns "" if the
// group loses nothing. An unknown lag counts as a loss.
func BacklogLoss(config map[string]string, ranges []adminapi.GroupOffset) string {
	skips := !share.Parse(config).Earliest
	for _, p := range ranges {
		switch {
		case p.Offset < 0:
		case p.DueLetters > 0:
			return fmt.Sprintf("%s given-up %s of %s/%d would get no dead letter (vtopctl status shows why those wait)",
				humanize.Comma(p.DueLetters), phrase.Plural(int(p.DueLetters), "record", "records"), p.Topic, p.Range)
		case p.Lag != 0 && skips:
			lag := strconv.FormatInt(p.Lag, 10)
			if p.Lag == adminapi.Unknown {
				lag = "?"
			}
			return fmt.Sprintf("the share group has a lag of %s in %s/%d, which its members would skip when they join again",
				lag, p.Topic, p.Range)
		}
	}
	return ""
}
