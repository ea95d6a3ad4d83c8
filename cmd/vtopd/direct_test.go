package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestWhyNoDirectIO(t *testing.T) {
	for _, c := range []struct{ hugePages, memory, want string }{
		{"always [madvise] never\n", "max\n", ""},
		{"[always] madvise never\n", "1073741824\n", ""},
		{"always madvise [never]\n", "max\n", "huge pages"},
		{"always [madvise] never\n", "536870912\n", "1 GiB"},
	} {
		got := whyNoDirectIO(fstest.MapFS{
			"sys/kernel/mm/transparent_hugepage/enabled": {Data: []byte(c.hugePages)},
			"proc/self/cgroup":                           {Data: []byte("0::/\n")},
			"sys/fs/cgroup/memory.max":                   {Data: []byte(c.memory)},
		})
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("with %q and a limit of %q, the reason is %q, want one with %q", c.hugePages, c.memory, got, c.want)
		}
	}
}
