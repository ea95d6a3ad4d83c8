//go:build cluster

package kube

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// conda installs packages, and returns the directory of their programs.
func conda(t *testing.T, packages ...string) string {
	dir, err := external.CondaPrograms(packages...)
	if errors.Is(err, external.ErrNotInstalled) {
		t.Skip("did not run:", err)
	}
	return must(dir, err)
}

func helmDir(t *testing.T) string {
	return conda(t, "kubernetes-helm="+cmp.Or(os.Getenv("VTOP_HELM"), "4.2.0"))
}

func kubernetesDir(t *testing.T) string {
	return conda(t, "kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "etcd=3.4.16", "coredns=1.8.4")
}

// addOnsDir has the program certmanager, and the custom resources of cert-manager and of the Prometheus Operator.
func addOnsDir() string {
	pins := append(must(filepath.Glob("certmanager/*")), "testdata/add-ons.sh")
	return must(external.Cached("kube-add-ons", pins, func(dir string) error {
		return external.Download("certmanager", "bash", "../testdata/add-ons.sh", dir)
	}))
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}
