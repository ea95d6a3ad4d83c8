package doctest

import "testing"

func TestExchange_Check(t *testing.T) {
	const two = "orders/0  0  2027-01-08T16:55:09.172Z  bob\norders/1  0  2027-01-08T16:55:09.172Z  gus\n"
	for name, c := range map[string]struct {
		shown, output string
		same          bool
	}{
		"another order, time and width": {two, "orders/1 0 2028-02-02T01:02Z gus\norders/0 0 2028-02-02T01:02Z bob", true},
		"a record is missing":           {two, "orders/1 0 2028-02-02T01:02Z gus", false},
		"a record has another offset":   {two, "orders/1 1 2028-02-02T01:02Z gus\norders/0 0 2028-02-02T01:02Z bob", false},
		"a record comes twice":          {two, two + "orders/1 0 2028-02-02T01:02Z gus", false},
		"lines are left out":            {"...\nhealth ok\n", "first\nhealth ok\nlast\n", true},
		"dots hide no missing line":     {"...\nhealth ok\n", "health degraded\n", false},
		"output that is not shown":      {"", "an error\n", false},
	} {
		if err := (Exchange{Shown: c.shown}).Check(c.output); (err == nil) != c.same {
			t.Errorf("%s: got %v, want a match: %v", name, err, c.same)
		}
	}
}
