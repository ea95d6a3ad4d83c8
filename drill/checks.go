package drill

import "github.com/vtop-log/vtop/drill/audit"

// promises lists the guarantee that each check verifies, in the order of the report.
var promises = []struct{ name, text string }{
	{audit.K1, "every acknowledged record is at the offset that the producer received"},
	{audit.K2, "the record at an offset never changes, for any consumer"},
	{audit.K3, "start and end offsets never decrease"},
	{audit.K4, "the idempotent producer's records appear once and in order"},
	{audit.K5, "all replicas have the same committed data, byte for byte"},
	{audit.K6, "each epoch has one leader, and epochs only increase"},
	{audit.K7, "readers get all records of a committed transaction, and none of an aborted one"},
}

// maxBreaches is the number of breaches that the report lists per check.
const maxBreaches = 10

// Check is the result of one check.
type Check struct {
	Name    string `json:"name"`
	Promise string `json:"promise"`
	Held    bool   `json:"held"`
	// Looked is the number of items checked, and Of is their unit. A check of zero items fails.
	Looked int64  `json:"looked"`
	Of     string `json:"of"`
	// Breaches lists the first violations. Count is their total number.
	Breaches []string `json:"breaches"`
	Count    int      `json:"count"`
	// Unknown explains why the check could not be completed. Such a check fails (I12).
	Unknown string `json:"unknown,omitempty"`
}

// checksOf returns the result of every check. The keys of both maps are check names. K7 is left out unless
// coverage has it.
func checksOf(breaches []audit.Breach, coverage map[string]coverage, unknown map[string]string) []Check {
	out := make([]Check, 0, len(promises))
	for _, p := range promises {
		if _, ran := coverage[p.name]; p.name == audit.K7 && !ran {
			continue
		}
		c := Check{Name: p.name, Promise: p.text, Looked: coverage[p.name].n, Of: coverage[p.name].of, Breaches: []string{},
			Unknown: unknown[p.name]}
		for _, b := range breaches {
			if b.Check != p.name {
				continue
			}
			if c.Count++; len(c.Breaches) < maxBreaches {
				c.Breaches = append(c.Breaches, b.Text)
			}
		}
		if c.Looked == 0 && c.Unknown == "" {
			c.Unknown = "no data to check"
		}
		c.Held = c.Count == 0 && c.Unknown == ""
		out = append(out, c)
	}
	return out
}

// coverage is the number of items that a check examined, and their unit.
type coverage struct {
	n  int64
	of string
}
