package display

import (
	"os/exec"
	"testing"

	"github.com/vtop-log/vtop/internal/base/plain"
)

func TestShellWord_IsPrintableAndBashReadsItBack(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("did not run: needs bash")
	}
	for _, text := range []string{"", "plain", "it's $(a) `b` \\n !c",
		"ü\u202e\x1b[0m", "two\r\nlines\t'\\", "\xff\x017"} {
		word := ShellWord(text)
		got, err := exec.Command("bash", "-c", "printf '<%s>' "+word).Output()
		if err != nil || string(got) != "<"+text+">" || !plain.Safe(word) {
			t.Errorf("%q is quoted as %q, which bash reads as %q (%v)", text, word, got, err)
		}
	}
}
