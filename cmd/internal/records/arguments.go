package records

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// This file reads positions and headers as people type them. Its errors name the flags of vtopctl.

// namedEnds has the words for the two ends of a range, in every command.
var namedEnds = map[string]string{
	"start": adminapi.ToEarliest, "beginning": adminapi.ToEarliest, "earliest": adminapi.ToEarliest,
	"oldest": adminapi.ToEarliest, "end": adminapi.ToLatest, "latest": adminapi.ToLatest, "newest": adminapi.ToLatest,
}

// ParseReset parses the value of --to. Relative times count back from now.
func ParseReset(req *adminapi.ResetRequest, to string, now time.Time) error {
	if end, ok := namedEnds[strings.ToLower(input.Clean(to))]; ok {
		req.To = end
		return nil
	}
	offset, notOffset := input.Int(to)
	if notOffset == nil && offset >= 0 {
		req.To, req.Offset = adminapi.ToOffset, offset
		return nil
	}
	at, err := input.Time(to, now)
	if errors.Is(err, input.ErrNoTime) {
		return fmt.Errorf("--to %q: want earliest, latest, an offset from 0, %s", to, input.TimeForms)
	} else if err != nil {
		return fmt.Errorf("--to: %w", err)
	}
	req.To, req.Time = adminapi.ToTime, at
	return nil
}

// ParsePosition reads the value of --from or --until.
func ParsePosition(flag, text string, now time.Time) (Position, error) {
	text = input.Clean(text)
	switch end := namedEnds[strings.ToLower(text)]; {
	case text == "" || end == adminapi.ToEarliest:
		return Position{}, nil
	case end == adminapi.ToLatest:
		return BeforeEnd(0), nil
	}
	if strings.HasPrefix(text, "+") {
		return Position{}, fmt.Errorf("--%s %s: want an offset without a sign, or -N for N before the end", flag, text)
	}
	if n, err := input.Int(text); err == nil && (n < 0 || strings.HasPrefix(text, "-")) {
		return BeforeEnd(max(0, -n)), nil
	} else if err == nil {
		return AtOffset(n), nil
	}
	if strings.HasPrefix(text, "s@") { // as in kcat
		text = text[1:]
	}
	at, err := input.Time(text, now)
	if bare, ok := strings.CutPrefix(text, "@"); ok && err != nil {
		at, err = input.Time(bare, now)
	}
	if err != nil {
		return Position{}, fmt.Errorf("--%s: want start, end, an offset or a time: %w", flag, err)
	}
	return AtTime(at), nil
}

var (
	// valueAfterColon matches a header whose first = belongs to a value: that of a URL, of other text, or of base64.
	valueAfterColon = regexp.MustCompile(`^[^=:]*:([^=]*([?&;,"{ ]|://)[^=]*=|[\w+/-]+==$|[\w+/-]{15,}=$)`)
	secondHeader    = regexp.MustCompile(`^[^=,"{]*, ?[\w.-]+=`)
)

// ParseHeader reads NAME=VALUE, rpk's NAME:VALUE, or NAME, which has a nil value. If the text has another meaning too,
// the warning says how it was read.
func ParseHeader(text string) (h Header, warning string, _ error) {
	name, value, found := strings.Cut(text, "=")
	ambiguous := found && strings.Contains(name, ":") || secondHeader.MatchString(value)
	if !found || valueAfterColon.MatchString(text) {
		name, value, found = strings.Cut(text, ":")
		ambiguous = ambiguous || strings.HasPrefix(value, " ")
	}
	if h.Key = input.Trim(name); h.Key == "" {
		return h, "", fmt.Errorf("--header %q has no name: want NAME=VALUE", text)
	}
	if found {
		h.Value = []byte(value)
	}
	if ambiguous {
		warning = fmt.Sprintf("is read as the name %q with the value %q", h.Key, value)
	}
	return h, warning, nil
}

// ParseEncodedHeader reads NAME=VALUE, with the value in a form.
func ParseEncodedHeader(text string, form byteform.Form) (h Header, err error) {
	name, value, found := strings.Cut(text, "=")
	if h.Key = input.Trim(name); h.Key == "" || !found {
		return h, fmt.Errorf("%.80q: want NAME=VALUE", text)
	}
	h.Value, err = form.Decode(value)
	return h, err
}
