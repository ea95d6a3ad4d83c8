package input

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

const userPrefix = "User:"

// Principal reads the principal of a Kafka client: User:alice, user:alice, "User: alice" or alice.
func Principal(text string) string {
	name := Clean(text)
	if kind, rest, ok := strings.Cut(name, ":"); ok && strings.EqualFold(Trim(kind)+":", userPrefix) {
		name = Trim(rest)
	} else if ok {
		return name // another type, which the check of an ACL refuses
	}
	if strings.HasSuffix(name, `\`) && strings.Contains(text, name+" ") {
		name += " " // the subject of a certificate escapes a final space
	}
	return userPrefix + name
}

var secondPrincipal = regexp.MustCompile(`(?i)(^|[,;\s\pZ])user:`)

// CheckPrincipal refuses a principal that can only be a mistake, because no client logs in under such a name.
func CheckPrincipal(principal string) error {
	name := strings.TrimPrefix(principal, userPrefix)
	switch bare := strings.TrimSuffix(name, `\ `); {
	case secondPrincipal.MatchString(name):
		return fmt.Errorf("principal %q is a list, which would match no client: give each principal separately", principal)
	case bare != Trim(bare):
		return fmt.Errorf("principal %q has a blank or an invisible character around its name, so it would match no "+
			"client: remove it", principal)
	case strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("principal %q contains a control character, so it would match no client", principal)
	}
	return nil
}

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

// CheckTopic refuses a name that no topic can have or, if it is a prefix, begin with.
func CheckTopic(name string, prefix bool) error {
	if topicName.MatchString(name) && (prefix || name != "." && name != "..") {
		return nil
	}
	return fmt.Errorf("topic %.260q would match no topic: a name has 1 to 249 characters from a-z A-Z 0-9 . _ -", name)
}
