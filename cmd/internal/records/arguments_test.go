package records

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseHeader_RefusesWhatHasTwoMeanings(t *testing.T) {
	for text, want := range map[string]string{
		"a=b": `"a" "b"`, "a:b": `"a" "b"`, "a=b:c=d": `"a" "b:c=d"`, "url:http://x": `"url" "http://x"`,
		"auth=dG9rZW4=": `"auth" "dG9rZW4="`, `ce\:type=x`: `"ce:type" "x"`, "a": `"a" ""`,
		"auth:dG9rZW4=": "two meanings", "ce:type=x": "two meanings", "url:http://x?a=b": "two meanings",
		"a: b": `write "a=b"`, ":b": "no name", "": "no name",
	} {
		h, _, err := ParseHeader(text)
		got := fmt.Sprintf("%q %q", h.Key, h.Value)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
