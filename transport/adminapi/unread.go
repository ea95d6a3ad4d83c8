package adminapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
)

// checkUnread refuses a change whose request has a parameter that the call does not read, if ignoring it could do harm.
// Most calls ignore such parameters, so that a newer client can call an older node. These are the exceptions:
//
//   - No call ignores a request for a dry run.
//   - A call that can delete or skip records ignores nothing. With "partition": 2, a trim would empty range 0.
//
// A parameter that is zero, false or empty asks for nothing, and is always ignored. request points to the decoded one.
func checkUnread(method string, request any, query url.Values, body []byte) error {
	value := reflect.ValueOf(request).Elem()
	dryRun := value.FieldByName("DryRun")
	if dryRun.IsValid() && dryRun.Bool() {
		return nil
	}
	for _, place := range []struct {
		name, tag string
		sent      map[string]string
	}{{"URL", "query", firstValues(query)}, {"body", "json", parametersIn(body)}} {
		known := tagged(value.Type(), place.tag)
		for _, name := range slices.Sorted(maps.Keys(place.sent)) {
			switch {
			case slices.Contains(zeroValues, strings.ToLower(place.sent[name])):
			case slices.Contains(known, name), place.tag == "json" && slices.Contains(known, strings.ToLower(name)):
			case meansDryRun(name) && dryRun.IsValid():
				return Errorf(CodeInvalid, "%q in the %s does not ask for a dry run, so nothing was changed", name, place.name).
					WithHint(`send "dry_run": true in the body`)
			case meansDryRun(name):
				return Errorf(CodeInvalid, "%q in the %s: this call has no dry run, so nothing was changed", name, place.name).
					WithHint("leave it out to make the real change")
			case isDestructive(method, request):
				return Errorf(CodeInvalid, "%q in the %s is unknown to this call, so nothing was changed", name, place.name).
					WithHint("the %s may have: %s", place.name, cmp.Or(strings.Join(known, ", "), "nothing"))
			}
		}
	}
	return nil
}

var zeroValues = []string{"false", "0", "null", `""`, "[]", "{}"}

func isDestructive(method string, request any) bool {
	switch request.(type) {
	case *TrimRequest, *ConfigureTopicRequest, *DefaultsRequest, *ResetRequest, *DeleteOffsetsRequest,
		*DeleteGroupsRequest, *RecoverRequest, *FinishRequest:
		return true
	}
	return method == http.MethodDelete
}

// meansDryRun knows our word and Kafka's, in all spellings.
func meansDryRun(name string) bool {
	word := strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(name))
	return word == "dryrun" || word == "validateonly"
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

// parametersIn reads a JSON object, or else a form, as curl -d sends it.
func parametersIn(body []byte) map[string]string {
	var fields map[string]json.RawMessage
	if json.Unmarshal(body, &fields) != nil {
		form, _ := url.ParseQuery(strings.TrimSpace(string(body))) // it returns the valid pairs
		return firstValues(form)
	}
	sent := map[string]string{}
	for name, value := range fields {
		sent[name] = string(value)
	}
	return sent
}

func firstValues(values url.Values) map[string]string {
	first := map[string]string{}
	for name := range values {
		first[name] = values.Get(name)
	}
	return first
}
