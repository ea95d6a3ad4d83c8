package console

import (
	"context"
	"net/url"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/input"
)

// inConsole turns the flags that package recordview names into what a user of the console can do.
var inConsole = strings.NewReplacer("--decode-keys", "“decode keys”",
	"--schema-registry URL", "vtopctl console --schema-registry URL")

// parseFilter returns nil if the form has no filter.
func parseFilter(params url.Values) (*jq.Program, error) {
	if input.Trim(params.Get("filter")) == "" {
		return nil, nil
	}
	program, err := jq.Compile(params.Get("filter"))
	if err != nil {
		return nil, invalid("filter: %v", err)
	}
	return program, nil
}

// newView returns the view for the form of a search, or the link of a record. It must be closed. Outside of a search,
// records stay readable while the registry is down.
func (k *kafkaClient) newView(ctx context.Context, params url.Values, hint func(string)) *recordview.View {
	filter, _ := parseFilter(params) // parseSearch reports the error
	o := recordview.Options{Filter: filter, ShowsOutage: true, ShowsReadable: true, Hint: hint}
	if k.newDecoder != nil {
		o.Decoder, o.Keys = k.newDecoder(), params.Get("keys") != ""
	}
	return recordview.New(ctx, o)
}

// decodedRow returns the row of a record with its decoded key and value.
func decodedRow(view *recordview.View, r *records.Record, uncommitted, isEvent bool) (recordRow, error) {
	row := rowOf(r, uncommitted, isEvent)
	key, value, err := view.Decode(r)
	if row.Problem = recordview.ProblemOf(key, value); view.Keys {
		row.Keys = "on"
	}
	row.Key, row.Value = decodedOr(row.Key, key, brief), decodedOr(row.Value, value, brief)
	return row, err
}

// decodedOr returns raw unless the data was decoded.
func decodedOr(raw content, d recordview.Decoded, format func([]byte) content) content {
	if d.JSON == nil {
		return raw
	}
	c := format(d.JSON)
	c.Schema, c.Message = d.Format+", "+d.Ref.String(), d.Message
	return c
}

// sayFraming warns of a record without the schema that the topic's newest records have.
func (k *kafkaClient) sayFraming(ctx context.Context, p *plan, cluster records.Cluster, d draft) {
	if k.newDecoder == nil {
		return
	}
	r := &records.Record{Key: d.key.Bytes, Value: d.value, Headers: d.headers}
	for _, text := range recordview.SampleFramings(ctx, cluster, d.Topic, false).Warnings(r) {
		p.say("Warning: %s.", strings.Replace(text, "; --", "; vtopctl topic produce --", 1))
	}
}
