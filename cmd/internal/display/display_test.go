package display

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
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

func TestDeletionWarning_PromisesOnlyWithBackups(t *testing.T) {
	const week = 7 * 24 * 3600_000
	for want, c := range map[string]struct {
		backups *adminapi.Backups
		err     error
	}{
		"It cannot be undone.":               {},
		"records. It cannot be undone.":      {err: adminapi.Errorf(adminapi.CodeNotFound, "no such call")},
		"Assume that it cannot be undone":    {err: errors.New("timeout")},
		"the cluster has no store":           {backups: &adminapi.Backups{KeepMS: week}},
		"before vtopctl upgrade finalize":    {backups: &adminapi.Backups{Store: "/s", KeepMS: week}},
		"For 7 days, vtopctl topic undelete": {backups: &adminapi.Backups{Store: "/s", Enabled: true, KeepMS: week}},
		`backups fail: disk\x1b`:             {backups: &adminapi.Backups{Store: "/s", Enabled: true, Failure: "disk\x1b"}},
	} {
		got := DeletionWarning("orders", c.backups, c.err)
		promised := strings.Contains(got, "can bring it back")
		if !strings.Contains(got, want) || promised != (c.backups != nil && c.backups.Enabled) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
