package recordview

import (
	"bufio"
	"encoding/json"
	"strconv"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// SpillJSON is records.SpillJSON with the fields of the decoded key and value. They follow the others.
func SpillJSON(dst []byte, r *records.Record, key, value Decoded, out *bufio.Writer) []byte {
	dst = records.SpillJSON(dst, r, out)
	return append(value.appendFields(key.appendFields(dst[:len(dst)-1], "key"), "value"), '}')
}

func (d Decoded) appendFields(dst []byte, name string) []byte {
	field := func(suffix string) []byte {
		return append(append(append(append(dst, `,"`...), name...), suffix...), `":`...)
	}
	if d.Ref.GUID != "" {
		dst = strconv.AppendQuote(field("_schema_guid"), d.Ref.GUID)
	} else if d.Ref.ID != 0 {
		dst = strconv.AppendInt(field("_schema_id"), int64(d.Ref.ID), 10)
	}
	if d.Message != "" {
		dst = strconv.AppendQuote(field("_message"), d.Message)
	}
	if d.JSON != nil {
		dst = append(field("_decoded"), d.JSON...)
	}
	if d.Problem != "" {
		text, _ := json.Marshal(d.Problem) // a string can't fail
		dst = append(field("_error"), plain.JSON(text)...)
	}
	return dst
}
