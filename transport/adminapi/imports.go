package adminapi

import "time"

// ImportName names an import.
type ImportName struct {
	Name string `path:"name" json:"-"`
}

// ImportSource says how the nodes reach the cluster that an import reads.
type ImportSource struct {
	// From has bootstrap addresses. Login names a file in each node's --import-logins.
	From  []string `json:"from"`
	Login string   `json:"login,omitempty"`
}

// ImportSettings are all that an operator chooses for an import.
type ImportSettings struct {
	ImportSource
	// Topics and Exclude are lists of regular expressions, separated by commas.
	Topics  string `json:"topics"`
	Exclude string `json:"exclude,omitempty"`
	// Replicas is the replication factor of new topics, and MaxRate the bytes a second of each node. 0 is the default.
	Replicas int   `json:"replicas,omitempty"`
	MaxRate  int64 `json:"max_rate,omitempty"`
	// SkipMissed lets a copy pass records that the source has deleted, even if a moved group has not read them.
	SkipMissed bool `json:"skip_missed,omitempty"`
}

// ImportRequest starts an import, or replaces all settings of the one with that name.
type ImportRequest struct {
	ImportName
	ImportSettings
	DryRun bool `json:"dry_run,omitempty"`
}

// ImportStart says what an import copies.
type ImportStart struct {
	Name          string `json:"name"`
	SourceCluster string `json:"source_cluster"`
	// NewTopics are created, and ContinuedTopics exist. Ranges counts those of both.
	NewTopics       []string  `json:"new_topics"`
	ContinuedTopics []string  `json:"continued_topics"`
	Ranges          int       `json:"ranges"`
	Notes           []string  `json:"notes"`
	DryRun          bool      `json:"dry_run"`
	StartedAt       time.Time `json:"started_at,omitzero"`
}

// ImportsRequest asks for the progress of imports.
type ImportsRequest struct {
	// SearchWithinMS, if set, makes the Raft leader search again unless its last search began that recently.
	SearchWithinMS int64 `query:"search_within_ms"`
}

// Imports lists the imports of a cluster.
type Imports struct {
	Imports []Import `json:"imports"`
	// IdleTopics are copies that no import continues. They are closed to producers too.
	IdleTopics []string `json:"idle_topics"`
}

// Import is an import with its progress.
type Import struct {
	Name          string         `json:"name"`
	SourceCluster string         `json:"source_cluster"`
	Settings      ImportSettings `json:"settings"`
	StartedAt     time.Time      `json:"started_at"`
	// Searched is false until the Raft leader has looked for the topics, and created them.
	Searched bool            `json:"searched"`
	Topics   []ImportedTopic `json:"topics"`
	// Problems have lasted for some seconds. A range's Error is shown immediately.
	Problems []Reason `json:"problems"`

	// Obstacles keep the import from finishing. They are unknown unless the Raft leader has Checked them.
	Checked   bool     `json:"checked"`
	Obstacles []Reason `json:"obstacles"`
	// OffsetsAt and OffsetsExcept are those that a forced cut-over would have without the source.
	OffsetsAt     time.Time `json:"offsets_at,omitzero"`
	OffsetsExcept string    `json:"offsets_except,omitempty"`
	MovedGroups   []string  `json:"moved_groups"`
	OpenedTopics  []string  `json:"opened_topics"`
	// StayedBehind has the clients that have used the source after their move. Unwatched says why it may lack some.
	StayedBehind []Reason `json:"stayed_behind"`
	Unwatched    string   `json:"unwatched,omitempty"`
	// WatchedUntil is set once the import has finished.
	WatchedUntil time.Time `json:"watched_until,omitzero"`
}

// ImportedTopic is one topic of an import.
type ImportedTopic struct {
	Name     string `json:"name"`
	SourceID string `json:"source_id"`
	// Compacted is the policy at the source.
	Compacted bool            `json:"compacted"`
	Ranges    []ImportedRange `json:"ranges"`
}

// ImportedRange is the progress of one range, as its leader reports it. Numbers may be Unknown.
type ImportedRange struct {
	Range int32 `json:"range"`
	// End is the offset below which the copy is committed. Lag counts the offsets from there to the source's end.
	End int64 `json:"end"`
	Lag int64 `json:"lag"`
	// SourceEnd is the last end that the source has reported to this leader.
	SourceEnd int64 `json:"source_end"`
	// Gaps are those of the source that the copy has not passed. They are no lag.
	Gaps *[]OffsetSpan `json:"gaps,omitempty"`
	// Undecided is the part of Lag from the first open transaction on.
	Undecided int64 `json:"undecided"`
	// AgeMS says that the copy has all that a read_committed consumer could read at the source so long ago.
	AgeMS int64 `json:"age_ms"`
	// Missed counts the offsets that the source deleted before they were copied.
	Missed int64  `json:"missed"`
	Error  string `json:"error,omitempty"`
	// Stopped says that the error is permanent.
	Stopped bool `json:"stopped,omitempty"`
}

// LocalImport is what one node knows of an import.
type LocalImport struct {
	// StartedAt identifies the settings. Searched is true only on the Raft leader.
	StartedAt time.Time `json:"started_at"`
	Searched  bool      `json:"searched"`
	// Ranges has those that the node leads, by the ids of their topics.
	Ranges   map[string][]ImportedRange `json:"ranges"`
	Problems []Reason                   `json:"problems"`
	// Checked is true only on the Raft leader.
	Checked   bool     `json:"checked"`
	Obstacles []Reason `json:"obstacles"`
	Unwatched string   `json:"unwatched,omitempty"`
}

func (r ImportName) changes() []change { return changeOf("Import:"+r.Name, nil) }

// changes has the addresses only after a success, because a refused one may be a URL with a password.
func (r ImportSource) changes() []change {
	return []change{{resource: clusterResource,
		detailIfOK: changeOf("", fields{"from": r.From, "login": r.Login})[0].detail}}
}

func (r ImportRequest) changes() []change {
	f := fields{"topics": r.Topics, "exclude": r.Exclude, "dry_run": r.DryRun}
	out := changeOf("Import:"+r.Name, f)
	f["from"], f["login"] = r.From, r.Login
	out[0].detailIfOK = changeOf("", f)[0].detail
	return out
}
