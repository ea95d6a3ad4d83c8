package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// print writes v as JSON, or as the table that draw makes. No control character gets through, except line feeds and
// tabs: so draw must pass a client's text through package plain, as table does.
func (o *options) print(cmd *cobra.Command, v any, draw func(w io.Writer)) error {
	out := plain.Writer{Out: cmd.OutOrStdout(), JSON: o.output == "json"}
	if out.JSON {
		enc := json.NewEncoder(out)
		enc.SetIndent("", "  ")
		return enc.Encode(v)
	}
	draw(out)
	return nil
}

// row is one line of a table. An empty cell is shown as a dash, an unknown value as a question mark.
type row []any

func cellText(cell any) string {
	switch v := cell.(type) {
	case string:
		return orDash(plain.Text(v))
	case []string:
		return orDash(plain.Line(strings.Join(v, ",")))
	case int64:
		return display.Number(v)
	case time.Time:
		return display.Moment(v)
	}
	return plain.Text(fmt.Sprint(cell))
}

func orDash(s string) string { return cmp.Or(s, "-") }

func milliseconds(ms int64) string {
	if ms == adminapi.Unknown {
		return "?"
	}
	return (time.Duration(ms) * time.Millisecond).String()
}

func drawReasons(w io.Writer, title string, reasons []adminapi.Reason) {
	if len(reasons) > 0 {
		fmt.Fprintln(w, title)
	}
	for _, r := range reasons {
		fmt.Fprintf(w, "  %s: %s\n", plain.Line(r.Subject), plain.Line(r.Message))
		if r.Hint != "" {
			fmt.Fprintf(w, "    %s\n", plain.Line(r.Hint))
		}
	}
}
