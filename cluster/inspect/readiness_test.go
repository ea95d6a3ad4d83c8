package inspect

import (
	"net/url"
	"testing"
)

func TestReadyz_ReadsItsParameter(t *testing.T) {
	for text, want := range map[string]bool{
		"": false, "verbose": false, "caught-up=false": false, "caught-up=0": false,
		"caught-up": true, "caught-up=": true, "caught-up=true": true, "verbose&caught-up=1": true,
		"caught_up": true, "caughtUp": true,
	} {
		query, err := url.ParseQuery(text)
		must(t, err)
		if got, err := asksCaughtUp(query); got != want || err != nil {
			t.Errorf("%q: got %t, %v", text, got, err)
		}
	}
	if _, err := asksCaughtUp(url.Values{"caught-up": {"soon"}}); err == nil {
		t.Error("an invalid value is accepted")
	}
}
