package display

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/vtop-log/vtop/internal/base/plain"
)

// ShellWord quotes a text for a POSIX shell, if that is necessary. Characters that can't be printed become escapes in
// $'...'. No shell can pass on a zero byte.
func ShellWord(text string) string {
	const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:/@"
	if text != "" && strings.Trim(text, safe) == "" {
		return text
	}
	if plain.Safe(text) {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	var out strings.Builder
	for len(text) > 0 {
		_, size := utf8.DecodeRuneInString(text)
		switch c := text[:size]; {
		case c == "'" || c == `\`:
			out.WriteString(`\` + c)
		case c == "\n":
			out.WriteString(`\n`)
		case plain.Safe(c):
			out.WriteString(c)
		default:
			for _, b := range []byte(c) { // octal, because shells disagree on where a hexadecimal escape ends
				fmt.Fprintf(&out, `\%03o`, b)
			}
		}
		text = text[size:]
	}
	return "$'" + out.String() + "'"
}
