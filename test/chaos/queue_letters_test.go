//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/queue"
)

// deadLetters is the topic for the records that the group gives up.
const deadLetters, deadLetterRanges = "dlq.jobs", 2

// letter is a dead letter, with the position that its headers name and the copy of that record.
type letter struct {
	position
	content
}

func parseLetter(r *kgo.Record) (letter, error) {
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	get := func(name string) string { return headers["__dlq.errors."+name] }
	index, badIndex := strconv.ParseInt(get("partition"), 10, 32)
	offset, badOffset := strconv.ParseInt(get("offset"), 10, 64)
	deliveries, badCount := strconv.Atoi(get("delivery.count"))
	if errors.Join(badIndex, badOffset, badCount) != nil || deliveries < 1 || get("group") != queue.Group ||
		get("message") == "" {
		return letter{}, fmt.Errorf("the letter at %s has the headers %q", position{r.Topic, r.Partition, r.Offset},
			headers)
	}
	return letter{position{get("topic"), int32(index), offset}, contentOf(r)}, nil
}

func (q *queueRun) readLetters() (letters []letter, err error) {
	ends := map[int32]int64{}
	if err := harness.Within(waitLimit, func() error {
		for index := range int32(deadLetterRanges) {
			l, err := q.lease(deadLetters, index)
			if err != nil {
				return err
			}
			ends[index] = l.HighWatermark
		}
		return nil
	}); err != nil {
		return nil, err
	}
	var malformed error
	err = q.read(deadLetters, ends, func(r *kgo.Record) {
		if l, err := parseLetter(r); err != nil {
			malformed = err
		} else {
			letters = append(letters, l)
		}
	})
	return letters, errors.Join(err, malformed)
}

// wrongLetters finds letters for records that no application got or that every application would accept, and letters
// with a wrong copy. The letter of a record that was compacted meanwhile may have no copy.
func (h queueHistory) wrongLetters() error {
	got := map[position]bool{}
	for _, d := range h.deliveries {
		got[d.position] = true
	}
	var unseen, unmarked, miscopied findings
	for _, l := range h.letters {
		switch {
		case h.afterPoint[l.position]:
		case !got[l.position]:
			unseen.add("%s", l.position)
		case !l.rejected() && !l.poisonous():
			unmarked.add("%s", l.position)
		case l.content != h.written[l.position] && !(h.compacted[l.position] && l.content == content{}):
			miscopied.add("%s has %+v, and its letter %+v", l.position, h.written[l.position], l.content)
		}
	}
	return errors.Join(unseen.err("letters for records that no application got"),
		unmarked.err("letters for records that are neither rejected nor poisonous"), miscopied.err("wrong copies"))
}

// missingLetters finds the rejected and poisonous records of some topics that have no letter. A compacted record needs
// one only if its rejection was answered.
func (h queueHistory) missingLetters(topics []string) error {
	need := map[position]bool{}
	for p := range h.written {
		need[p] = (p.rejected() || p.poisonous()) && !h.compacted[p] && !h.early[p]
	}
	for _, d := range h.deliveries {
		need[d.position] = need[d.position] || d.ack == kgo.AckReject && !d.answered.IsZero()
	}
	for _, l := range h.letters {
		delete(need, l.position)
	}
	var missing findings
	for p, needed := range need {
		if needed && slices.Contains(topics, p.topic) {
			missing.add("%s", p)
		}
	}
	if err := missing.err("records have no dead letter"); err != nil {
		return fmt.Errorf("%w: %w", errUnfinished, err)
	}
	return nil
}

func TestQueueJudge_FindsPlantedLetters(t *testing.T) {
	rejected, poisonous := position{exact, 0, 7}, position{exact, 0, 11}
	for _, c := range []struct {
		name, want string
		change     func(h *queueHistory)
	}{
		{"no change", "", func(*queueHistory) {}},
		{"a repeated letter", "", func(h *queueHistory) { h.letters = slices.Repeat(h.letters, 2) }},
		{"none after a rejection", "no dead letter: offset 7", func(h *queueHistory) { h.letters = h.letters[1:] }},
		{"none at the limit", "no dead letter: offset 11", func(h *queueHistory) { h.letters = h.letters[:1] }},
		{"a record that never arrived", "no application got", func(h *queueHistory) { h.deliveries = h.deliveries[:4] }},
		{"an accepted record", "neither rejected", func(h *queueHistory) { h.letters[0].offset = 1 }},
		{"another value", "wrong copies", func(h *queueHistory) { h.letters[0].id = 1 }},
	} {
		h := goodHistory()
		h.written[rejected], h.written[poisonous] = content{id: 8}, content{id: 12}
		h.again(7, 50, kgo.AckReject)
		h.again(11, 50, kgo.AckRelease)
		h.letters = []letter{{rejected, h.written[rejected]}, {poisonous, h.written[poisonous]}}
		c.change(&h)
		wantFinding(t, c.name, errors.Join(h.wrongLetters(), h.missingLetters([]string{exact})), c.want)
	}
}
