package adminapi

import "time"

// The values of MoveGroupsRequest.Keep.
const KeepHere, KeepSource = "here", "source"

// MoveGroupsRequest moves groups from the source of an import. Either all of them move, or none.
type MoveGroupsRequest struct {
	ImportName
	// Groups has the ids of the groups.
	Groups []string `json:"groups"`
	// New accepts groups that the source lacks. Keep chooses the offsets of a group that has some in both clusters.
	New  bool   `json:"new,omitempty"`
	Keep string `json:"keep,omitempty"`
	// Back undoes a move, once the source has got the offsets from here.
	Back   bool `json:"back,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// FinishRequest opens copies to producers, and moves all their groups.
type FinishRequest struct {
	// Import is empty for copies that no import continues. They need Topics and Force.
	Import string `json:"import,omitempty"`
	// Topics is like ImportSettings.Topics. The default is all.
	Topics string `json:"topics,omitempty"`
	// IgnoreGroups are no obstacle, and are not watched afterwards.
	IgnoreGroups []string `json:"ignore_groups,omitempty"`
	// Force accepts all obstacles, and leaves a gap for the offsets that the source may have used.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// ImportMove is the result of both requests. Obstacles are no error of the call: check Done.
type ImportMove struct {
	Import    string        `json:"import"`
	Done      bool          `json:"done"`
	DryRun    bool          `json:"dry_run"`
	Forced    bool          `json:"forced"`
	Obstacles []Reason      `json:"obstacles"`
	Notes     []Reason      `json:"notes"`
	Groups    []MovedGroup  `json:"groups"`
	Topics    []OpenedTopic `json:"topics"`
	// OffsetsAt is when a cut-over's offsets were read, and zero if that is unknown. Those of OffsetsExcept may be older.
	OffsetsAt     time.Time `json:"offsets_at,omitzero"`
	OffsetsExcept string    `json:"offsets_except,omitempty"`
	// Closed counts the topics that the import still copies after a cut-over.
	Closed int `json:"closed"`
	// Repeated says that an earlier request has made the cut-over. Groups is then empty.
	Repeated bool `json:"repeated"`
}

// MovedGroup is one group of an ImportMove.
type MovedGroup struct {
	Group string `json:"group"`
	// Offsets counts those that are taken from the source, and Kept those for which this cluster has its own.
	Offsets int `json:"offsets"`
	Kept    int `json:"kept"`
	// Lag and Ahead say how far they are below and above the end of the copy.
	Lag   int64 `json:"lag"`
	Ahead int64 `json:"ahead"`
}

// OpenedTopic is one topic of a cut-over.
type OpenedTopic struct {
	Name   string        `json:"name"`
	Ranges []OpenedRange `json:"ranges"`
}

// OpenedRange is one range of a cut-over.
type OpenedRange struct {
	Range int32 `json:"range"`
	// Copied is the end of the copy, and Next the first offset for producers.
	Copied int64 `json:"copied"`
	Next   int64 `json:"next"`
	// Lag counts the offsets that the source is known to have above Copied. AgeMS is that of ImportedRange. Both may be
	// Unknown.
	Lag   int64 `json:"lag"`
	AgeMS int64 `json:"age_ms"`
}

// CopyRulesRequest adds the ACLs or the quotas of an import's source to this cluster's.
type CopyRulesRequest struct {
	ImportName
	DryRun bool `json:"dry_run,omitempty"`
}

// ImportedRules describes the ACLs or the quotas of a source.
type ImportedRules struct {
	Added    []string `json:"added"`
	Existing int      `json:"existing"`
	Skipped  []Reason `json:"skipped"`
	Notes    []string `json:"notes"`
	DryRun   bool     `json:"dry_run"`
}

// ImportPlan says what a move from a source involves.
type ImportPlan struct {
	SourceCluster string         `json:"source_cluster"`
	Topics        []PlannedTopic `json:"topics"`
	Groups        []PlannedGroup `json:"groups"`
	// Obstacles would refuse the start or the cut-over. Notes name what is not carried over by itself.
	Obstacles []Reason `json:"obstacles"`
	Notes     []Reason `json:"notes"`
	// Users have SCRAM passwords at the source, and don't exist here.
	Users []string `json:"users"`
}

// PlannedTopic is one topic of an ImportPlan.
type PlannedTopic struct {
	Name   string `json:"name"`
	Ranges int    `json:"ranges"`
	// Bytes is the size of one replica on the source's disks, or Unknown.
	Bytes     int64 `json:"bytes"`
	Compacted bool  `json:"compacted"`
}

// PlannedGroup is a group that reads topics of an ImportPlan.
type PlannedGroup struct {
	Group   string   `json:"group"`
	Topics  []string `json:"topics"`
	Clients []string `json:"clients"`
}

func (r MoveGroupsRequest) changes() []change {
	return changeOf("Import:"+r.Name, fields{"groups": r.Groups, "new": r.New, "keep": r.Keep, "back": r.Back,
		"dry_run": r.DryRun})
}

func (r FinishRequest) changes() []change {
	return changeOf("Import:"+r.Import, fields{"topics": r.Topics, "ignore_groups": r.IgnoreGroups, "force": r.Force,
		"dry_run": r.DryRun})
}

func (r CopyRulesRequest) changes() []change {
	return changeOf("Import:"+r.Name, fields{"dry_run": r.DryRun})
}
