package kafka

import (
	"math"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// Strings in the protocol are UTF-8, and some clients fail on a response with anything else. But other clients send
// names in Latin-1, and one such group must not break the list of groups for everybody. So:
//
//   - In a response, each invalid byte becomes U+FFFD, as in Kafka.
//   - Groups and quotas are stored under the bytes that their client sent. A request finds them by those bytes, and
//     also by the name that a response showed.
//   - FindCoordinator and OffsetFetch repeat a group id as the request had it, because its consumers look for it there.

// validText replaces each byte of s that is not UTF-8. The result fits the length field of every version.
func validText(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	s = plain.Valid(s)
	return strings.ToValidUTF8(s[:min(len(s), math.MaxInt16)], "")
}

// cleanRequest makes the strings valid that a group member must recognize in later responses, and replaces shown names
// with stored ones. It returns the invalid strings that the response may repeat.
func cleanRequest(req kmsg.Request, state *fsm.State) (repeated map[string]bool) {
	key, names := kmsg.Key(req.Key()), shownNames{state: state}
	editOddStrings(reflect.ValueOf(req), func(field, s string) string {
		switch field {
		case "MemberID", "InstanceID", "ProtocolType", "Protocol":
			return validText(s)
		case "Group", "GroupID", "Groups", "CoordinatorKey", "CoordinatorKeys", "ResourceName":
			if key == kmsg.CreateACLs || key == kmsg.DescribeACLs || key == kmsg.DeleteACLs {
				return s // ACLs are always UTF-8
			}
			if !utf8.ValidString(s) && (key == kmsg.FindCoordinator || key == kmsg.OffsetFetch) {
				if repeated == nil {
					repeated = map[string]bool{}
				}
				repeated[s] = true
			}
			return names.group(s)
		case "Name", "Match":
			switch key {
			case kmsg.JoinGroup:
				return validText(s)
			case kmsg.AlterClientQuotas, kmsg.DescribeClientQuotas:
				return names.quota(s)
			}
		}
		return s
	})
	return repeated
}

// cleanResponse makes all strings valid, except the repeated ones.
func cleanResponse(resp kmsg.Response, repeated map[string]bool) {
	editOddStrings(reflect.ValueOf(resp), func(_, s string) string {
		if repeated[s] {
			return s
		}
		return validText(s)
	})
}

// editOddStrings replaces each string of a message that has invalid bytes or U+FFFD. edit also gets the name of its
// field. Responses share memory with the state, so a changed pointer or slice is replaced by a changed copy.
func editOddStrings(message reflect.Value, edit func(field, s string) string) {
	editValue(reflect.Indirect(message), "", edit)
}

func editValue(v reflect.Value, field string, edit func(field, s string) string) {
	if !v.CanSet() || !hasOddString(v) {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(edit(field, v.String()))
	case reflect.Pointer:
		own := reflect.New(v.Type().Elem())
		own.Elem().Set(v.Elem())
		v.Set(own)
		editValue(own.Elem(), field, edit)
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		for i := range v.Len() {
			editValue(v.Index(i), field, edit)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			editValue(v.Field(i), v.Type().Field(i).Name, edit)
		}
	}
}

// hasOddString reports whether a settable part of v has invalid bytes or U+FFFD. It does not allocate.
func hasOddString(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return strings.ContainsRune(v.String(), utf8.RuneError)
	case reflect.Pointer:
		return !v.IsNil() && hasOddString(v.Elem())
	case reflect.Slice:
		if kind := v.Type().Elem().Kind(); kind != reflect.String && kind != reflect.Struct {
			return false
		}
		for i := range v.Len() {
			if hasOddString(v.Index(i)) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() && hasOddString(f) {
				return true
			}
		}
	}
	return false
}

// shownNames finds stored names by the form in which responses show them. It reads the state at most once for each kind
// of name. If several names look alike, it finds an exact match, or else the first in the order of bytes.
type shownNames struct {
	state          *fsm.State
	groups, quotas map[string]string
}

func (n *shownNames) group(shown string) string {
	if _, exists := n.state.Group(shown); exists || !utf8.ValidString(shown) {
		return shown
	}
	if n.groups == nil {
		n.groups = map[string]string{}
		for g := range n.state.Groups() {
			remember(n.groups, g.ID)
		}
		for id := range n.state.GroupConfigs() {
			remember(n.groups, id)
		}
	}
	return storedAs(n.groups, shown)
}

func (n *shownNames) quota(shown string) string {
	if n.quotas == nil {
		n.quotas = map[string]string{}
		for q := range n.state.ClientQuotas() {
			remember(n.quotas, q.Entity.User.Name)
			remember(n.quotas, q.Entity.Client.Name)
		}
	}
	return storedAs(n.quotas, shown)
}

func remember(names map[string]string, stored string) {
	if !strings.ContainsRune(stored, utf8.RuneError) {
		return
	}
	if shown := validText(stored); shown == stored || names[shown] == "" {
		names[shown] = stored
	}
}

func storedAs(names map[string]string, shown string) string {
	if stored, ok := names[shown]; ok {
		return stored
	}
	return shown
}
