package adminapi

import (
	"encoding/json"
	"net/url"
	"reflect"
	"strings"
)

// checkDryRun refuses a change that asks for a dry run in a way that its call does not read. Other unknown parameters
// are ignored, but ignoring this one would delete records that the caller only meant to count.
func checkDryRun(request reflect.Value, params url.Values, body []byte) error {
	field := request.FieldByName("DryRun")
	offered := field.IsValid()
	if offered && field.Bool() {
		return nil
	}
	refuse := func(name, place string) error {
		if offered {
			return Errorf(CodeInvalid, "%s in the %s does not ask for a dry run, so nothing was changed", name, place).
				WithHint(`send "dry_run": true in the body`)
		}
		return Errorf(CodeInvalid, "the %s has %s, but this call has no dry run, so nothing was changed", place, name).
			WithHint("leave it out to make the real change")
	}
	for name := range params {
		if asksForDryRun(name, params.Get(name)) {
			return refuse(name, "URL")
		}
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(body, &fields) // a call that needs a body has checked its syntax
	for name, value := range fields {
		if asksForDryRun(name, string(value)) {
			return refuse(name, "body")
		}
	}
	return nil
}

func asksForDryRun(name, value string) bool {
	spelled := strings.EqualFold(strings.NewReplacer("_", "", "-", "").Replace(name), "dryrun")
	return spelled && !strings.EqualFold(value, "false") && value != "0" && value != "null"
}
