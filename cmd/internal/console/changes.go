package console

import (
	"slices"
	"strings"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// changes has all that the console can change, by the name in the URL.
var changes = map[string]change{
	"create": {"Create a topic", "topics", fields{{Name: "topic", Label: "Name"},
		{Name: "ranges", Label: "Ranges", Hint: "partitions; empty for the cluster's default"},
		{Name: "replicas", Label: "Replicas", Hint: "empty for the cluster's default"},
		{Name: "config", Label: "Settings", Hint: "one on each line, such as retention.ms=7d", Lines: true},
	}, (*planner).planCreate},
	"configure": {"Change settings", "topics", fields{
		{Name: "config", Label: "Set", Hint: "one on each line, such as retention.ms=7d", Lines: true},
		{Name: "unset", Label: "Reset to the default", Hint: "names of settings"},
	}, (*planner).planConfigure},
	"ranges": {"Add ranges", "topics", fields{{Name: "ranges", Label: "New number of ranges", Hint: "partitions"}},
		(*planner).planRanges},
	"replicas": {"Change replicas", "topics", fields{{Name: "replicas", Label: "Replicas"}}, (*planner).planReplicas},
	"delete":   {"Delete the topic", "topics", nil, (*planner).planDelete},
	"undelete": {"Undelete a topic", "topics", fields{{Name: "topic", Label: "Name"},
		{Name: "as", Label: "New name", Hint: "empty for the same"},
		{Name: "id", Label: "Topic id", Hint: "empty for the topic of that name that was deleted last"},
	}, (*planner).planUndelete},
	"produce":   {"Write a record", "topics", produceFields, (*planner).planProduce},
	"resend":    {"Send the record again", "topics", nil, (*planner).planResend},
	"redeliver": {"Send the record of a dead letter again", "topics", nil, (*planner).planRedeliver},
	"reset": {"Reset offsets", "groups", fields{{Name: "topic", Label: "Topic"},
		{Name: "range", Label: "Range", Hint: "the partition; empty for all"},
		{Name: "to", Label: "To", Hint: "earliest, latest, an offset, 2026-02-14T08:00:00Z or -1h"},
	}, (*planner).planReset},
	"delete-group": {"Delete the group", "groups", nil, (*planner).planDeleteGroup},
	"create-user": {"Create a user", "access", fields{{Name: "name", Label: "Name", Hint: "the password comes next"},
		{Name: "admin", Label: "Administrator", Hint: "add ACLs that allow everything", Check: true},
	}, (*planner).planCreateUser},
	"password":    {"Change the password", "access", nil, (*planner).planPassword},
	"delete-user": {"Delete the user", "access", nil, (*planner).planDeleteUser},
	"add-acls":    {"Add ACLs", "access", aclFields, (*planner).planAddACLs},
	"remove-acl":  {"Remove the ACL", "access", nil, (*planner).planRemoveACL},
	"acl-mode": {"Change the ACL mode", "access", fields{{Name: "mode", Label: "Mode",
		Choices: []string{acl.DryRun.String(), acl.Enforce.String(), acl.Off.String()}}}, (*planner).planACLMode},
	"backup":  {"Take a backup", "backups", nil, (*planner).planBackup},
	"drain":   {"Drain the node", "overview", nil, (*planner).planDrain},
	"undrain": {"Cancel the drain", "overview", nil, (*planner).planUndrain},
	"repair": {"Repair a replica", "leases", fields{{Name: "node", Label: "Node", Hint: "where to build the replica"},
		{Name: "replace", Label: "Replace", Hint: "node whose replica to remove; empty for none"},
	}, (*planner).planRepair},
	"drill": {"Start a drill", "drills", fields{{Name: "kind", Label: "Drill", Choices: drill.Kinds()},
		{Name: "duration", Label: "Duration", Hint: "such as 2m"},
		{Name: "interval", Label: "Time between faults", Hint: "such as 10s"},
	}, (*planner).planDrill},
	"stop-drill": {"Stop the drill", "drills", nil, (*planner).planStopDrill},
}

// linesOf returns the lines of a text area that are not blank.
func linesOf(text string) []string {
	return slices.DeleteFunc(strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n"), func(line string) bool {
		return input.Clean(line) == ""
	})
}

// rangeArg returns TOPIC or TOPIC/N.
func rangeArg(r adminapi.RangeRequest) string {
	if r.Range == adminapi.AllRanges {
		return r.Topic
	}
	return display.RangeName(r.Topic, r.Range)
}
