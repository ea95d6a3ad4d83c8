package external

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// DebianPackage unpacks a package of this machine's Debian release into the cache, without its dependencies. It needs
// no root, installs nothing and starts no service.
func DebianPackage(name string) (root, version string, err error) {
	root, err = Cached(name, []string{"/etc/os-release"}, func(dir string) error {
		lists := filepath.Join(dir, "lists") // the machine's own package lists may be missing or outdated
		if err := os.MkdirAll(filepath.Join(lists, "partial"), 0o750); err != nil {
			return err
		}
		defer os.RemoveAll(lists)
		for _, args := range [][]string{{"update"}, {"download", name}} {
			args = append(args, "-o", "Dir::State::lists="+lists, "-o", "Dir::Cache="+lists)
			if err := Download(dir, "apt-get", args...); err != nil {
				return err
			}
		}
		return Run(dir, "sh", "-c", "dpkg-deb --extract *.deb . && dpkg-deb --field *.deb Version >version")
	})
	if err != nil {
		return "", "", fmt.Errorf("get the Debian package %s: %w", name, err)
	}
	text, err := os.ReadFile(filepath.Join(root, "version"))
	return root, strings.TrimSpace(string(text)), err
}
