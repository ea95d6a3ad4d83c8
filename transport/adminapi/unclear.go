package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/internal/base/input"
)

// This file refuses the changes in which one field cancels another, or in which a missing or empty field would select
// something. The decoded request can't show that, because it has a zero in each such place.

func (r *TrimRequest) checkSent(s sent) error {
	if r.To == ToOffsets && r.TopicID != "" { // it confirms a dry run, and may repeat the position of that
		s = maps.Clone(s)
		delete(s, ToOffset)
		delete(s, ToTime)
	}
	err := cmp.Or(s.checkPosition(r.To, r.Offset), s.checkFilled("topic_id", "offsets"))
	if _, hasRange := s["range"]; err == nil && hasRange && r.Range != AllRanges {
		for _, index := range slices.Sorted(maps.Keys(r.Offsets)) {
			if index != r.Range {
				return unclear(`the offset of range %d would be ignored with "range": %d`, index, r.Range).
					WithHint(`send "range": -1 to trim each range in "offsets"`)
			}
		}
	}
	return err
}

func (req *ResetRequest) checkSent(s sent) error { return s.checkPosition(req.To, req.Offset) }

func (req *RepairRequest) checkSent(s sent) error {
	if req.All && req.Range != 0 {
		return unclear(`"range" would be ignored with "all"`).WithHint(`send either "topic" and "range", or "all"`)
	}
	return s.checkFilled("sources", "replaces")
}

func (req *DrillRequest) checkSent(s sent) error {
	used := map[string][]string{DrillPause: {"pause_ms"}, DrillCutOff: {"pause_ms"},
		DrillSlowDisk: {"pause_ms", "sync_delay_ms"}, DrillWipe: {"topic", "range"}}[req.Fault]
	for _, name := range []string{"pause_ms", "sync_delay_ms", "topic", "range"} {
		if _, ok := s[name]; ok && !slices.Contains(used, name) {
			return unclear(`%q would be ignored with "fault": %q`, name, req.Fault).WithHint("leave it out")
		}
	}
	return nil
}

func (*RestoreRequest) checkSent(s sent) error {
	return s.checkFilled("from", "cluster", "point", "topics", "as")
}

func (*UndeleteRequest) checkSent(s sent) error { return s.checkFilled("id", "as") }
func (*FinishRequest) checkSent(s sent) error   { return s.checkFilled("import", "topics") }
func (*ScrubRequest) checkSent(s sent) error    { return s.checkFilled("topic") }
func (*ACLModeRequest) checkSent(s sent) error  { return s.checkFilled("from") }

// checkPosition wants the field that "to" names, and no other position. An offset of 0 counts as none, because this
// package's client always sends one.
func (s sent) checkPosition(to string, offset int64) error {
	for _, name := range []string{ToOffset, ToTime, ToOffsets} {
		switch _, ok := s[name]; {
		case name == to && !ok:
			return unclear(`the body has "to": %q, but lacks %[1]q`, to).WithHint("add that field")
		case name != to && ok && (name != ToOffset || offset != 0):
			return unclear(`%q would be ignored with "to": %.40q`, name, to).
				WithHint(`send "to": %q to use it, or leave it out`, name)
		}
	}
	if offset < 0 {
		return Errorf(CodeInvalid, "offset %d: want a number from 0", offset).WithHint(`for the end, send "to": "latest"`)
	}
	return nil
}

// checkFilled refuses an empty value of fields that select something, and whose absence selects a default or all.
func (s sent) checkFilled(names ...string) error {
	for _, name := range names {
		var value any
		_ = json.Unmarshal(s[name], &value) // it stays nil without the field
		empty := false
		switch v := value.(type) {
		case string:
			empty = input.Clean(v) == ""
		case []any:
			empty = len(v) == 0
		case map[string]any:
			empty = len(v) == 0
		}
		if empty {
			return unclear("%q is empty", name).WithHint("give it a value, or leave it out for the default")
		}
	}
	return nil
}

type sentKey struct{}

// LacksRange reports whether the body of the change that ctx belongs to has no field "range".
func LacksRange(ctx context.Context) bool {
	s, isChange := ctx.Value(sentKey{}).(sent)
	_, hasRange := s["range"]
	return isChange && !hasRange
}
