package adminapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A change ignores no part of its request: with "partition": 2, a trim would empty another range. So a new field of a
// request needs omitempty, or older nodes refuse every such request.

// sent has the fields of a body by their names, as JSON.
type sent map[string]json.RawMessage

// checkUnread refuses a change with a parameter or a field that is unknown, repeated or null. request points to the
// decoded request.
func checkUnread(query string, request any, body []byte) (sent, error) {
	value := reflect.ValueOf(request).Elem()
	r := reading{dryRun: value.FieldByName("DryRun")}
	if err := r.checkURL(query, value.Type()); err != nil {
		return nil, err
	}
	body = bytes.TrimSpace(body)
	if len(body) == 0 || string(body) == "null" && len(tagged(value.Type(), "json")) == 0 {
		return nil, nil
	} else if body[0] != '{' || !json.Valid(body) {
		return nil, unclear("the body cannot be read").WithHint("send a JSON object")
	}
	return r.checkObject(body, value.Type())
}

func unclear(format string, args ...any) *Error {
	return Errorf(CodeInvalid, format+", so nothing was changed", args...)
}

// reading checks the parts of one request. dryRun is invalid if the call has no dry run.
type reading struct{ dryRun reflect.Value }

func (r reading) checkURL(query string, request reflect.Type) error {
	params, err := url.ParseQuery(query)
	if err != nil {
		return unclear("the URL cannot be read").WithHint("separate its parameters with &, and escape their values")
	}
	known := tagged(request, "query")
	for _, name := range slices.Sorted(maps.Keys(params)) {
		switch _, isKnown := known[name]; {
		case len(params[name]) > 1:
			return unclear("%.80q is in the URL twice", name).WithHint("make one call for each value")
		case !isKnown:
			if err := r.checkUnknown("URL", name, params.Get(name), known); err != nil {
				return err
			}
		case params.Get(name) == "":
			return unclear("%q in the URL is empty", name).WithHint("give it a value; is a variable empty?")
		}
	}
	return nil
}

// checkObject returns the members of a JSON object that was decoded into a struct or a map.
func (r reading) checkObject(object []byte, into reflect.Type) (sent, error) {
	var known map[string]reflect.StructField
	if into.Kind() == reflect.Struct {
		known = tagged(into, "json")
	}
	members, dec := sent{}, json.NewDecoder(bytes.NewReader(object))
	for _, err := dec.Token(); err == nil && dec.More(); {
		token, _ := dec.Token() // the object is valid
		name, _ := token.(string)
		var value json.RawMessage
		if err = dec.Decode(&value); err != nil {
			return nil, err
		}
		key, field := memberOf(into, known, name)
		if _, twice := members[key]; twice {
			return nil, unclear("%.80q is in the body twice", name).WithHint("give it once")
		} else if members[key] = value; field.Type == nil {
			err = r.checkUnknown("body", name, string(value), known)
		} else {
			err = r.checkValue(name, value, field)
		}
		if err != nil {
			return nil, err
		}
	}
	return members, nil
}

// memberOf finds the place of a member as package json does. The field has no type if the member is unknown.
func memberOf(into reflect.Type, known map[string]reflect.StructField, name string) (string, reflect.StructField) {
	if into.Kind() == reflect.Struct {
		return strings.ToLower(name), known[strings.ToLower(name)]
	} else if n, err := strconv.Atoi(name); err == nil && into.Key().Kind() != reflect.String {
		name = strconv.Itoa(n)
	}
	return name, reflect.StructField{Type: into.Elem()}
}

// checkValue accepts null only for a list or a map that is always sent, because Go writes an empty one in that way.
func (r reading) checkValue(name string, value json.RawMessage, field reflect.StructField) (err error) {
	switch kind, tag := field.Type.Kind(), field.Tag.Get("json"); {
	case string(value) == "null":
		if kind != reflect.Slice && kind != reflect.Map || tag == "" || strings.Contains(tag, ",omit") {
			return unclear("%.80q in the body has a null", name).WithHint("give a value, or leave it out")
		}
	case value[0] == '{' && (kind == reflect.Struct || kind == reflect.Map):
		_, err = r.checkObject(value, field.Type)
	case value[0] == '[' && kind == reflect.Slice:
		var items []json.RawMessage
		err = json.Unmarshal(value, &items)
		for i := 0; err == nil && i < len(items); i++ {
			err = r.checkValue(name, items[i], reflect.StructField{Type: field.Type.Elem()})
		}
	}
	return err
}

// dryRunWord matches our word and Kafka's, in all spellings.
var dryRunWord = regexp.MustCompile(`(?i)^(dry[-_]?run|validate[-_]?only)$`)

// checkUnknown accepts only a word for a dry run that agrees with what the call does anyway.
func (r reading) checkUnknown(place, name, value string, known map[string]reflect.StructField) error {
	switch {
	case !dryRunWord.MatchString(name):
		return unclear("%.80q in the %s is unknown to this call", name, place).
			WithHint("the %s may have: %s", place, cmp.Or(strings.Join(slices.Sorted(maps.Keys(known)), ", "), "nothing"))
	case strings.EqualFold(value, "false"), value == "0", r.dryRun.IsValid() && r.dryRun.Bool():
		return nil
	case r.dryRun.IsValid():
		return unclear("%q in the %s does not ask for a dry run", name, place).WithHint(`send "dry_run": true in the body`)
	}
	return unclear("%q in the %s: this call has no dry run", name, place).WithHint("leave it out to make the real change")
}

// tagged returns the fields of a request by the names that a tag gives them.
func tagged(request reflect.Type, tag string) map[string]reflect.StructField {
	fields := map[string]reflect.StructField{}
	for _, field := range reflect.VisibleFields(request) {
		if name, _, _ := strings.Cut(field.Tag.Get(tag), ","); name != "" && name != "-" {
			fields[name] = field
		}
	}
	return fields
}
