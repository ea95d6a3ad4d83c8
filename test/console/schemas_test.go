//go:build cluster

package console

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/registrytest"
	"github.com/vtop-log/vtop/test/harness"
)

// The names of the schema are markup too, as far as Avro's parser takes them.
var orderSchema = fmt.Sprintf(`{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
	{"name":"customer","type":{"type":"record","name":"Customer","fields":[{"name":"name","type":"string"}]}},
	{"name":%q,"type":"boolean"}]}`, markup)

// firstID is above the integers that JavaScript can distinguish.
const firstID = 1 << 60

func avroOrder(i int, name string) []byte {
	data := binary.AppendVarint([]byte{0, 0, 0, 0, 1}, firstID+int64(i))
	return append(append(binary.AppendVarint(data, int64(len(name))), name...), 1)
}

func TestConsole_FindsAnOrderAmongAMillion(t *testing.T) {
	const orders, wanted = 1_000_000, 345_679
	browserPath(t)
	c, registry := harness.Start(t, harness.Options{Nodes: 1}), registrytest.Start(t)
	registry.Register(registrytest.Schema{Text: orderSchema})
	ctl(t, c, "", "topic", "create", "orders", "--ranges", "3")
	writer := connect(t, c, kgo.DefaultProduceTopic("orders"))
	for i := range orders {
		name := "customer " + strconv.Itoa(i%1000)
		if i == wanted {
			name = markup + "\u202e"
		}
		writer.Produce(t.Context(), kgo.KeySliceRecord([]byte(strconv.Itoa(i)), avroOrder(i, name)), nil)
	}
	must(t, writer.Flush(t.Context()))
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0", "--schema-registry",
		registry.URL)))
	search := func(filter string) {
		b.fill("filter", filter)
		b.click("Search")
	}
	b.open("/records?topic=orders")
	b.see("the newest 100 records", `"customer":{"name":"customer `)
	id, began := strconv.Itoa(firstID+wanted), time.Now()
	search(".id == " + id)
	b.until(`document.getElementById("progress").textContent == "1 record"`)
	t.Logf("the search took %s", time.Since(began))
	b.inspect("schema-search", `{"id":`+id+`,"customer":{"name":"\`+markup+`\u202e"}`)
	b.click(b.value(`document.querySelector("td.offset a").textContent`))
	b.inspect("schema-record", "Avro, schema 1", `"id": `+id, `"\`+markup+`": true`, "Bytes (")

	b.click("Write a new value")
	b.fill("value", `{"id":1}`)
	b.click(b.value(`document.querySelector("main button.primary").textContent`))
	b.see("the value has no schema, unlike the topic's newest")

	b.open("/records?topic=orders&from=-100")
	search(".ID == 1")
	b.see("no match in", "has a field ID")
	search(markup)
	b.inspect("schema-filter", "filter: ")
	search(`error("<img src=x onerror=window.injected=1>")`)
	b.inspect("schema-unchecked", "could check none of", "<img src=x")
	if file := b.value(`(r => (r.open("GET", document.getElementById("download").href, false), r.send(), r.response))(
		new XMLHttpRequest())`); !strings.Contains(file, `"value_error":"the filter can't check it`) {
		t.Errorf("the download has %.300q", file)
	}

	ctl(t, c, "", "topic", "produce", "orders", "--range", "0", "--value-hex", "0000000001 02")
	search(".id == 1")
	b.inspect("schema-cut", "can't decode the value: schema 1 (Avro): field name: the data ends too early",
		"shown whether they match or not: 1 record")

	registry.Status.Store(http.StatusBadGateway)
	search(".id == 1")
	b.inspect("schema-outage", "failed", "502 Bad Gateway")
	search("")
	b.see("shown raw: 100 records", "hex 00 00 00 00 01", "502 Bad Gateway")

	plain := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	plain.open("/records?topic=orders")
	plain.see("seems to have schema 1; vtopctl console --schema-registry URL decodes it")
}
