//go:build cluster

package console

import (
	"net/url"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// readableJSON has a record as Python's json module writes it.
func readableJSON(b *browser, c *harness.Cluster) {
	const (
		key   = `{"city":"K\u00f6ln"}`
		value = `{"name":"M\u00fcller \"M\u00fc\"","sum":1.10,"note":"\u003cimg src=x\u003e\u202e"}`
		shown = `{"city":"Köln"} {"name":"Müller \"Mü\"","sum":1.10,"note":"<img src=x>\u202e"}`
	)
	ctl(b.t, c, "", "topic", "create", "people", "--ranges", "1")
	b.open("/records?topic=people&follow=on")
	must(b.t, connect(b.t, c).ProduceSync(b.t.Context(), &kgo.Record{Topic: "people", Key: []byte(key),
		Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "by", Value: []byte(`"Zo\u00eb"`)}}}).FirstErr())
	b.see(shown)
	for _, search := range [][2]string{{"text", "Müller"}, {"text", `Müller \"Mü\"`}, {"text", "Zoë"}, {"key", key},
		{"key", `{"city":"Köln"}`}} {
		b.open("/records?topic=people&" + search[0] + "=" + url.QueryEscape(search[1]))
		b.see(shown, "1 record ")
	}
	b.inspect("readable", shown)
	b.click("0")
	b.inspect("readable-record", `"M\u00fcller \"M\u00fc\""`, `"Zoë" stored as "Zo\u00eb"`)
	if got := b.value(`(await fetch(document.querySelector("[href*='part=value']").href)).text()`); got != value {
		b.t.Errorf("the download has %s, want %s", got, value)
	}
	ctl(b.t, c, "", "topic", "delete", "people", "--yes")
}
