package acl

import (
	"strconv"
	"strings"
)

// The names of the constants, as Kafka's documentation spells them. The index is the constant.
var (
	resourceNames   = []string{"", "Any", "Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User"}
	patternNames    = []string{"", "Any", "Match", "Literal", "Prefixed"}
	permissionNames = []string{"", "Any", "Deny", "Allow"}
	operationNames  = []string{"", "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction",
		"DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit"}
	modeNames = []string{"off", "dry-run", "enforce"}
)

// String names the resource type.
func (t ResourceType) String() string { return nameOf(resourceNames, t) }

// String names the pattern.
func (p Pattern) String() string { return nameOf(patternNames, p) }

// String names the operation.
func (o Operation) String() string { return nameOf(operationNames, o) }

// String names the permission.
func (p Permission) String() string { return nameOf(permissionNames, p) }

// String names the mode.
func (m Mode) String() string { return nameOf(modeNames, m) }

// ParseResourceType reads the name of a resource type. Like the other Parse functions, it ignores case, dashes and
// underscores.
func ParseResourceType(s string) (ResourceType, error) {
	return parse[ResourceType]("resource type", resourceNames, s)
}

// ParsePattern reads the name of a pattern.
func ParsePattern(s string) (Pattern, error) { return parse[Pattern]("pattern type", patternNames, s) }

// ParseOperation reads the name of an operation.
func ParseOperation(s string) (Operation, error) {
	return parse[Operation]("operation", operationNames, s)
}

// ParsePermission reads the name of a permission.
func ParsePermission(s string) (Permission, error) {
	return parse[Permission]("permission", permissionNames, s)
}

// ParseMode reads the name of a mode.
func ParseMode(s string) (Mode, error) { return parse[Mode]("mode", modeNames, s) }

func nameOf[T ~int8](names []string, v T) string {
	if v < 0 || int(v) >= len(names) || names[v] == "" {
		return strconv.Itoa(int(v))
	}
	return names[v]
}

var withoutSeparators = strings.NewReplacer("-", "", "_", "").Replace

func parse[T ~int8](what string, names []string, s string) (T, error) {
	for i, name := range names {
		if name != "" && strings.EqualFold(withoutSeparators(name), withoutSeparators(s)) {
			return T(i), nil
		}
	}
	return 0, invalid("%s %.60q: want %s", what, s, list(names))
}

// list joins names for an error message.
func list(names []string) string {
	last := len(names) - 1
	return strings.TrimPrefix(strings.Join(names[:last], ", "), ", ") + " or " + names[last]
}
