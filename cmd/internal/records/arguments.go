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

var secondHeader = regexp.MustCompile(`^[^=,"{]*, ?[\w.-]+=`)

// ParseHeader reads NAME=VALUE, rpk's NAME:VALUE, or NAME, which has a nil value. In a name, \: is a colon. It refuses
// a text that both forms fit, and warns of a value that looks like a second header.
func ParseHeader(text string) (h Header, warning string, _ error) {
	at := 0
	for at < len(text) && text[at] != '=' && (text[at] != ':' || at > 0 && text[at-1] == '\\') {
		at++
	}
	if h.Key = strings.ReplaceAll(input.Trim(text[:at]), `\:`, ":"); h.Key == "" {
		return h, "", fmt.Errorf("--header %q has no name: want NAME=VALUE", text)
	} else if at == len(text) {
		return h, "", nil
	}
	name, value, colon := text[:at], text[at+1:], text[at] == ':'
	switch {
	case colon && strings.Contains(value, "="):
		return h, "", fmt.Errorf(`--header %q has two meanings: write = for its first colon if that ends the name %q, `+
			`or \: if it is part of the name`, text, name)
	case colon && strings.HasPrefix(value, " "):
		return h, "", fmt.Errorf("--header %q has a blank after its colon: write %q, with the blank only if it is part of "+
			"the value", text, name+"="+strings.TrimSpace(value))
	case secondHeader.MatchString(value):
		warning = fmt.Sprintf("is read as the name %q with the value %q", h.Key, value)
	}
	h.Value = []byte(value)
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
