package clientflags

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestReadPasswordFile_AsPeopleSaveIt(t *testing.T) {
	cmd, path := &cobra.Command{}, filepath.Join(t.TempDir(), "password")
	cmd.SetContext(t.Context())
	read := func(data string) (string, error) {
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		return ReadPasswordFile(cmd, "password-file", path)
	}
	for _, data := range []string{"pw", "\ufeffpw\r\n", "\xff\xfep\x00w\x00\r\x00\n\x00"} {
		if got, err := read(data); err != nil || got != "pw" {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
	for _, data := range []string{"p\x00w\x00", "\xff\xfe\x00\x00p\x00\x00\x00w\x00\x00\x00"} {
		if got, err := read(data); err == nil || got != "" || !strings.Contains(err.Error(), path+" has a zero byte") {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
}
