package display

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// OrUnknown returns u, or unknown values if it is nil.
func OrUnknown(u *adminapi.Usage) *adminapi.Usage {
	const unknown = adminapi.Unknown
	return cmp.Or(u, &adminapi.Usage{Size: adminapi.Size{Bytes: unknown, DiskBytes: unknown, Records: unknown},
		Rates: adminapi.Rates{ProducedRecords: unknown, ProducedBytes: unknown, FetchedBytes: unknown}})
}

// TopicOrders has the values by which topics can be sorted, the largest first.
var TopicOrders = map[string]func(*adminapi.Usage) float64{
	"bytes":   func(u *adminapi.Usage) float64 { return float64(TotalBytes(u)) },
	"size":    func(u *adminapi.Usage) float64 { return float64(TotalBytes(u)) },
	"records": func(u *adminapi.Usage) float64 { return float64(u.Records) },
	"rate":    func(u *adminapi.Usage) float64 { return u.ProducedBytes + u.FetchedBytes },
	"in":      func(u *adminapi.Usage) float64 { return u.ProducedBytes },
	"out":     func(u *adminapi.Usage) float64 { return u.FetchedBytes },

	"records-in": func(u *adminapi.Usage) float64 { return u.ProducedRecords },
}

// TotalLag does not take the missing field of an older node for 0.
func TotalLag(g adminapi.Group) int64 {
	if !g.LagKnown {
		return adminapi.Unknown
	}
	return g.Lag
}

// LeaseState returns "serving" only for a range that takes writes.
func LeaseState(l adminapi.Lease) string {
	switch {
	case l.Needs != "" && l.State == "serving":
		return "read-only: needs " + l.Needs
	case l.Needs != "" && l.State == "unavailable":
		return "unavailable: needs " + l.Needs
	case l.Reason != "":
		return l.State + ": " + l.Reason
	}
	return l.State
}

// ReplicasText shows each replica by name, with its lag if it has one and its state if it isn't an ordinary one.
func ReplicasText(replicas []adminapi.Replica) string {
	var parts []string
	for _, r := range replicas {
		text := r.Node
		switch {
		case r.State != "leading" && r.State != "following":
			text += ":" + r.State
		case r.Lag > 0:
			text += ":-" + strconv.FormatInt(r.Lag, 10)
		}
		if r.Role == "learner" {
			text += "(learner)"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ",")
}

// ProgressText describes the progress of a job, or why it is waiting.
func ProgressText(j *adminapi.Repair) string {
	parts := []string{fmt.Sprintf("%s (repair %d)", j.Step, j.ID)}
	if j.BytesTotal > 0 {
		parts = append(parts, fmt.Sprintf("%s of %s", Size(j.BytesDone), Size(j.BytesTotal)))
	}
	if j.Step == adminapi.StepTransferring && j.BytesPerSecond > 0 {
		parts = append(parts, Size(j.BytesPerSecond)+"/s")
		if t := Left(j.ETAMS); t != "" {
			parts = append(parts, t)
		}
		parts = append(parts, "from "+strings.Join(j.Sources, "+"))
	}
	if j.Waiting != "" {
		parts = append(parts, "waiting: "+j.Waiting)
	}
	if j.LastError != "" {
		parts = append(parts, "last error: "+j.LastError)
	}
	return strings.Join(parts, ", ")
}

// ModeMeanings explains each ACL mode.
var ModeMeanings = map[string]string{
	acl.Off.String():     "every Kafka client has full access",
	acl.DryRun.String():  "every Kafka client has full access, and requests without an ACL are recorded",
	acl.Enforce.String(): "requests without an ACL are refused",
}

// RestoreProgress is empty once a restore has ended.
func RestoreProgress(r *adminapi.Restore) string {
	switch {
	case r.State == "":
		return "waiting for a node to answer"
	case r.State == adminapi.RestoreStarting:
		return "waiting for the leaders of the ranges"
	case r.State != adminapi.RestoreCopying:
		return ""
	case r.Waiting != "":
		return fmt.Sprintf("copied %s of %s; retrying: %s", Size(r.CopiedBytes), Size(r.Bytes), plain.Line(r.Waiting))
	case r.CopiedBytes == 0: // a short restore shows no other line
		return "copying " + Size(r.Bytes)
	}
	return fmt.Sprintf("copied %s of %s", Size(r.CopiedBytes), Size(r.Bytes))
}
