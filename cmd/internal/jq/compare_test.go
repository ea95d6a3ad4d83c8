package jq

import (
	"strings"
	"testing"
)

// Each row has the operators that are true with the field on the left, and the number 17 on the right.
func TestCompare_OneRuleForTextsAndNumbers(t *testing.T) {
	const same, less, more, neither, fails = "== <= >=", "!= < <=", "!= > >=", "!=", "!= fails fails fails fails"
	mirror := map[string]string{"==": "==", "!=": "!=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
	rows := map[string]string{`17`: same, `17.0`: same, `"17"`: same, `"17.0"`: same, `"017"`: same, `"+17"`: same,
		`"1.7E+1"`: same, `5`: less, `"5"`: less, `"-100"`: less, `"100"`: more, `"1234"`: more,
		`"17.00000000000000000001"`: more, `null`: neither, ``: neither, `false`: fails, `true`: fails, `""`: fails,
		`"abc"`: fails, `"17 kg"`: fails, `"0x11"`: fails, `"NaN"`: fails, `[17]`: fails}
	for _, form := range []string{".id OP 17", "17 MIRROR .id", ".id OP .n", "[.id][0] OP 17"} {
		got := map[string][]string{}
		for _, op := range []string{"==", "!=", "<", "<=", ">", ">="} {
			m := matcher(t, strings.NewReplacer("OP", op, "MIRROR", mirror[op]).Replace(form))
			for id := range rows {
				value := strings.Replace(`{"n":17,"id":`+id+`}`, `,"id":}`, "}", 1)
				if matches, err := m.Matches(t.Context(), []byte(value), nil); err != nil {
					got[id] = append(got[id], "fails")
				} else if matches {
					got[id] = append(got[id], op)
				}
			}
		}
		for id, want := range rows {
			if text := strings.Join(got[id], " "); text != want {
				t.Errorf("%s with the id %s: got %s, want %s", form, id, text, want)
			}
		}
	}
}

func TestCompare_TextsAndMissingFields(t *testing.T) {
	for filter, want := range map[string]bool{`.n == "17"`: true, `.n > "5"`: true, `.text | IN(3, 17)`: true,
		`.text == "17.0"`: false, `.text < "5"`: true, `.gone <= .none`: false, `.n > .gone`: false, `.gone < "a"`: false,
		`.gone < "2026-02-14"`: false, `.gone == null`: true, `(.gone // 0) < 5`: true, `.text < infinite`: true} {
		got, err := matcher(t, filter).Matches(t.Context(), []byte(`{"n":17,"text":"17","none":null}`), nil)
		if got != want || err != nil {
			t.Errorf("%s: got %v, %v", filter, got, err)
		}
	}
}
