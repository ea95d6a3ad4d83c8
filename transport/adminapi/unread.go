package adminapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// checkUnread refuses a change whose request has a parameter that the call does not read, if ignoring it could do harm.
// Most calls ignore such parameters, so that a newer client can call an older node. These are the exceptions:
//
//   - No call ignores a request for a dry run.
//   - A call that can delete or skip records ignores nothing. With "partition": 2, a trim would empty range 0. So a new
//     field of such a request needs omitempty.
//
// request points to the decoded request.
func checkUnread(r *http.Request, request any, body []byte) error {
	value := reflect.ValueOf(request).Elem()
	dryRun := value.FieldByName("DryRun")
	if dryRun.IsValid() && dryRun.Bool() {
		return nil
	}
	strict := isDestructive(r.Method, request)
	for _, p := range []parameters{inURL(r.URL.RawQuery), inBody(body)} {
		if p.unreadable != "" && (strict || dryRunWord.MatchString(p.unreadable)) {
			return Errorf(CodeInvalid, "the %s cannot be read, so nothing was changed", p.place).WithHint("%s", p.form)
		}
		known := tagged(value.Type(), p.tag)
		for _, name := range slices.Sorted(maps.Keys(p.values)) {
			switch meansDryRun := name != "" && dryRunWord.FindString(name) == name; {
			case slices.Contains(known, name), p.tag == "json" && slices.Contains(known, strings.ToLower(name)):
			case meansDryRun && slices.Contains([]string{"false", "0", "null"}, strings.ToLower(p.values[name])):
			case meansDryRun && dryRun.IsValid():
				return Errorf(CodeInvalid, "%q in the %s does not ask for a dry run, so nothing was changed", name, p.place).
					WithHint(`send "dry_run": true in the body`)
			case meansDryRun:
				return Errorf(CodeInvalid, "%q in the %s: this call has no dry run, so nothing was changed", name, p.place).
					WithHint("leave it out to make the real change")
			case strict:
				return Errorf(CodeInvalid, "%q in the %s is unknown to this call, so nothing was changed", name, p.place).
					WithHint("the %s may have: %s", p.place, cmp.Or(strings.Join(known, ", "), "nothing"))
			}
		}
	}
	return nil
}

// dryRunWord matches our word and Kafka's, in all spellings.
var dryRunWord = regexp.MustCompile(`(?i)dry[-_]?run|validate[-_]?only`)

func isDestructive(method string, request any) bool {
	switch request.(type) {
	case *TrimRequest, *ConfigureTopicRequest, *DefaultsRequest, *ResetRequest, *DeleteOffsetsRequest,
		*DeleteGroupsRequest, *RecoverRequest, *FinishRequest:
		return true
	}
	return method == http.MethodDelete
}

// tagged returns the names that a tag gives to the fields of a request.
func tagged(request reflect.Type, tag string) (names []string) {
	for _, field := range reflect.VisibleFields(request) {
		if name, _, _ := strings.Cut(field.Tag.Get(tag), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}

// parameters are those that were sent in one place. tag marks the fields that read them.
type parameters struct {
	place, tag string
	values     map[string]string
	// unreadable is the text of the place if that lacks the expected form.
	unreadable, form string
}

func inURL(query string) parameters {
	p := parameters{place: "URL", tag: "query", values: map[string]string{},
		form: "separate its parameters with &, and escape their values"}
	values, err := url.ParseQuery(query)
	if err != nil {
		p.unreadable = query
	}
	for name := range values {
		p.values[name] = values.Get(name)
	}
	return p
}

func inBody(body []byte) parameters {
	p := parameters{place: "body", tag: "json", values: map[string]string{}, form: "send a JSON object, or no body"}
	var fields map[string]json.RawMessage
	if json.Unmarshal(body, &fields) != nil {
		p.unreadable = string(bytes.TrimSpace(body))
	}
	for name, value := range fields {
		p.values[name] = string(value)
	}
	return p
}
