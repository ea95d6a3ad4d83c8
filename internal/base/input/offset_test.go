package input

import (
	"strings"
	"testing"
	"time"
)

func TestTextLooksLikeTime_Dates(t *testing.T) {
	for want, texts := range map[string]string{
		"2026-12-26T00:00:00Z": "20261226 26122026 12262026 20262612 261226 122626 2026_12_26",
		"2026-12-26T08:00:00Z": "2026122608 202612260800 20261226080000 20261226080000123 261220260800 2612260800",
		"2026-12-01T00:00:00Z": "01122026 1122026 011226 202612",
		"1970-01-01T00:00:00Z": "19700101",
		"":                     "0 2026 11226 100000 111111 123456 999999 1000000 12345678 20000000 99999999 -261226 x",
	} {
		for text := range strings.FieldsSeq(texts) {
			if at, ok := TextLooksLikeTime(text, now); ok != (want != "") || ok && at.Format(time.RFC3339) != want {
				t.Errorf("%s: got %s, %t; want %q", text, at, ok, want)
			}
		}
	}
}
