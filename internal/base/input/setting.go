package input

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// nextSetting matches the start of another NAME=VALUE in the same argument. No value of a topic setting contains "=".
var nextSetting = regexp.MustCompile(`[,;\s]+([A-Za-z][A-Za-z0-9._-]*\s*=)`)

// Settings reads topic settings. Each argument is NAME=VALUE, or several with commas as in kafka-configs. The values
// are returned as Kafka writes them: retention.ms=7d becomes 604800000, and retention.bytes=1GB becomes 1000000000.
// The cluster checks the names and limits.
func Settings(args []string) (map[string]string, error) {
	return RenamedSettings(args, func(name string) string { return name })
}

// RenamedSettings is Settings for settings with several names. rename returns the name that a topic has for one.
func RenamedSettings(args []string, rename func(string) string) (map[string]string, error) {
	settings := map[string]string{}
	for _, arg := range args {
		for pair := range strings.SplitSeq(nextSetting.ReplaceAllString(Clean(arg), "\n$1"), "\n") {
			name, text, ok := strings.Cut(pair, "=")
			if name = rename(strings.ToLower(Trim(name))); !ok || name == "" {
				return nil, fmt.Errorf("%q: want NAME=VALUE", arg)
			}
			value, err := settingValue(name, Clean(text))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			if first, twice := settings[name]; twice && first != value {
				return nil, fmt.Errorf("%s is given twice, as %q and %q: give it once", name, first, value)
			}
			settings[name] = value
		}
	}
	return settings, nil
}

// settingValue relies on Kafka's rule that the name of a setting ends in its unit.
func settingValue(name, text string) (string, error) {
	if !strings.HasSuffix(name, ".ms") && !strings.HasSuffix(name, ".bytes") {
		if inner, ok := strings.CutPrefix(text, "["); ok && strings.HasSuffix(inner, "]") {
			text = strings.Join(List(strings.TrimSuffix(inner, "]")), ",") // a list as in kafka-configs
		}
		return keyword(name, text), nil
	}
	n, err := Int(text)
	switch {
	case err == nil:
	case strings.HasSuffix(name, ".bytes"):
		n, err = Size(text)
	default:
		var d time.Duration
		if d, err = Duration(text); err == nil && (d < 0 || d%time.Millisecond != 0) {
			err = fmt.Errorf("duration %q: want a positive number of milliseconds; -1 means no limit", text)
		}
		n = d.Milliseconds()
	}
	return strconv.FormatInt(n, 10), err
}

// keyword returns the value of a setting with fixed words as Kafka spells it. It leaves all other text as it is.
func keyword(name, text string) string {
	switch {
	case name == "cleanup.policy" || name == "compression.type":
		return strings.ToLower(text)
	case name == "message.timestamp.type":
		if word, err := Choice(text, "CreateTime", "LogAppendTime"); err == nil {
			return word
		}
	case name == "preallocate" || name == "vtop.validate.records" || strings.HasSuffix(name, "able"):
		if on, err := Bool(text); err == nil {
			return strconv.FormatBool(on)
		}
	}
	return text
}
