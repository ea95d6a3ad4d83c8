package adminapi

import (
	"errors"
	"time"
)

// AddRangesRequest raises the number of ranges of a topic.
type AddRangesRequest struct {
	TopicRequest
	// Ranges is the new total.
	Ranges int `json:"ranges"`
}

func (r AddRangesRequest) changes() []change {
	return changeOf("Topic:"+r.Topic, fields{"ranges": r.Ranges})
}

// ToOffsets as TrimRequest.To gives each range its own offset.
const ToOffsets = "offsets"

// TrimRequest deletes the records before a position.
type TrimRequest struct {
	TopicRequest
	// Range is a range number, or AllRanges for all ranges of the topic. It is required if the topic has several.
	Range int32 `json:"range"`
	// To is offset, time or offsets, to use that field. With latest, all records are deleted. A field that To does not
	// name is refused, and so are a time in the future and an offset beyond the end of a range.
	To string `json:"to"`
	// Offset is the first offset to keep, if To is offset.
	Offset int64 `json:"offset"`
	// Time selects the first record to keep by its timestamp, if To is time.
	Time time.Time `json:"time,omitzero"`
	// Offsets has the first offset to keep for each range number, if To is offsets. Range must select all of these
	// ranges. Other ranges keep their records.
	Offsets map[int32]int64 `json:"offsets,omitempty"`
	// TopicID, if set, must be the id of the topic, so that offsets from a dry run don't apply to a new topic.
	TopicID string `json:"topic_id,omitempty"`
	DryRun  bool   `json:"dry_run"`
}

func (r TrimRequest) changes() []change {
	return changeOf(topicResource(r.Topic, r.Range), fields{"to": r.To, "offset": r.Offset, "time": r.Time,
		"offsets": r.Offsets, "dry_run": r.DryRun})
}

// Trimmed is the result of a trim.
type Trimmed struct {
	Topic   string         `json:"topic"`
	TopicID string         `json:"topic_id"`
	DryRun  bool           `json:"dry_run"`
	Ranges  []TrimmedRange `json:"ranges"`
	// Unread has the number of deleted records that each group had not read.
	Unread map[string]int64 `json:"unread_by_group"`
	// Gaps is set if some offsets may have no record. The numbers of records are then upper limits.
	Gaps bool `json:"gaps,omitempty"`
}

// TrimmedRange has the log start of a range before and after a trim.
type TrimmedRange struct {
	Range  int32 `json:"range"`
	Before int64 `json:"start_before"`
	After  int64 `json:"start_after"`
	// InGaps counts the offsets from Before to After that are in gaps, and so had no records.
	InGaps int64 `json:"in_gaps,omitempty"`
	// Error says why the range may not be trimmed.
	Error string `json:"error,omitempty"`
}

func (t *Trimmed) incomplete() error {
	for _, r := range t.Ranges {
		if r.Error != "" {
			return errors.New(r.Error)
		}
	}
	return nil
}

// LocalTrimRequest asks the leader of some ranges to move their log starts.
type LocalTrimRequest struct {
	TopicRequest
	TopicID string          `json:"topic_id"`
	Offsets map[int32]int64 `json:"offsets"`
}

func (r LocalTrimRequest) changes() []change {
	return changeOf("Topic:"+r.Topic, fields{"offsets": r.Offsets})
}

// LocalUnreadRequest asks the leader of a range about the records before an offset.
type LocalUnreadRequest struct {
	RangeRequest
	Before int64 `query:"before"`
	// Forward makes another node pass the call on to the leader. Without an answer of the leader, each offset counts.
	Forward bool `query:"forward"`
}
