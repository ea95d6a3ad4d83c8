package console

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

// subjects has the parameters that a change reads in addition to its fields. A change that is listed refuses all
// others: with range=1, the deletion of a topic would look like that of one range.
var subjects = map[string][]string{
	"create": nil, "configure": {"topic"}, "ranges": {"topic"}, "replicas": {"topic"}, "delete": {"topic"},
	"undelete": nil, "reset": {"group"}, "delete-group": {"group", "force"},
	"create-user": nil, "password": {"user"}, "delete-user": {"user"}, "add-acls": nil, "acl-mode": nil,
	"remove-acl": {"principal", "host", "permission", "operation", "type", "name", "pattern"},
	"backup":     nil, "drain": {"node"}, "undrain": {"node"}, "repair": {"topic", "range"},
	"drill": nil, "stop-drill": nil,
}

// checkForm refuses the values that the plan of a change would ignore or misread, and spells each choice as its field
// does. A browser sends none of them, but a link that was written by hand may.
func (all fields) checkForm(change string, form url.Values) error {
	known, isListed := subjects[change]
	known = slices.Clone(known)
	for _, f := range all {
		known = append(known, f.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(form)) {
		f, value := field{Check: name == "force"}, form.Get(name)
		if i := slices.IndexFunc(all, func(f field) bool { return f.Name == name }); i >= 0 {
			f = all[i]
		}
		choice := slices.IndexFunc(f.Choices, func(c string) bool { return strings.EqualFold(c, value) })
		switch {
		case len(form[name]) > 1:
			return invalid("%.80q is given twice: give it once", name)
		case value == "", name == "cluster":
		case isListed && !slices.Contains(known, name):
			return invalid("%.80q is unknown to this change, which takes only %q: leave it out", name, known)
		case f.Check && value != "on":
			return invalid("%s %.80q: want on, or leave it out", name, value)
		case choice >= 0:
			form.Set(name, f.Choices[choice])
		case len(f.Choices) > 0:
			return invalid("%s %.80q: want one of %s", name, value, strings.Trim(strings.Join(f.Choices, ", "), ", "))
		}
	}
	return nil
}
