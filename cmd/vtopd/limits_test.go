package main

import (
	"testing"
	"testing/fstest"
)

func TestFitFiles_LeavesRoomForTheStore(t *testing.T) {
	for limit, want := range map[int][2]int{256: {128, 32}, 1024: {512, 128}, 8192: {4096, 1024}, 524288: {4096, 1024}} {
		c := defaults()
		lowered := c.fitFiles(limit)
		if got := [2]int{c.Kafka.MaxConnections, c.OpenFiles}; got != want || lowered != (want[0] < 4096) {
			t.Errorf("limit %d: connections and segment files are %v, lowered %t; want %v", limit, got, lowered, want)
		}
	}
}

func TestFitMemory_LowersOnlyDefaults(t *testing.T) {
	for limit, want := range map[int64][2]int64{16 << 20: {4, 8}, 512 << 20: {64, 32}, 8 << 30: {128, 64}} {
		c := defaults()
		c.fitMemory(limit)
		got := [2]int64{c.Kafka.RequestBytes >> 20, c.Kafka.ResponseBytes >> 20}
		if got != want || c.Kafka.Validate() != nil {
			t.Errorf("limit %d MiB: budgets of %v MiB, %v; want %v", limit>>20, got, c.Kafka.Validate(), want)
		}
	}
	c := defaults()
	c.Kafka.RequestBytes, c.Kafka.ResponseBytes = 200<<20, 100<<20
	if c.fitMemory(512 << 20); c.Kafka.RequestBytes != 200<<20 || c.Kafka.ResponseBytes != 100<<20 {
		t.Errorf("the operator's budgets have changed to %d and %d", c.Kafka.RequestBytes, c.Kafka.ResponseBytes)
	}
}

func TestCgroupMemory(t *testing.T) {
	for name, tc := range map[string]struct {
		groups string
		files  map[string]string
		want   int64
	}{
		"version 2, limited by a parent": {"0::/a/b\n", map[string]string{"a/b/memory.max": "max\n",
			"a/memory.max": "1000\n", "memory.max": "2000\n"}, 1000},
		"MemoryHigh alone": {"0::/a\n", map[string]string{"a/memory.max": "max\n", "a/memory.high": "500\n"}, 500},
		"MemoryHigh of a slice": {"0::/a/b\n", map[string]string{"a/b/memory.max": "1000\n",
			"a/b/memory.high": "max\n", "a/memory.high": "500\n"}, 500},
		"MemoryHigh above MemoryMax": {"0::/\n", map[string]string{"memory.max": "400\n", "memory.high": "500\n"}, 400},
		"version 2 without a limit":  {"0::/a\n", map[string]string{"a/memory.max": "max\n"}, 0},
		"version 1 in a container": {"5:cpu:/docker/x\n4:memory:/docker/x\n0::/\n",
			map[string]string{"memory/memory.limit_in_bytes": "3000\n"}, 3000},
		"version 1 without a limit": {"4:memory:/\n",
			map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712\n"}, 0},
		"no cgroups": {},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tc.groups)}}
		for file, text := range tc.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got, ok := cgroupMemory(root); ok != (tc.want > 0) || ok && got != tc.want {
			t.Errorf("%s: got %d, %t; want %d", name, got, ok, tc.want)
		}
	}
}

func FuzzCgroupMemory(f *testing.F) {
	f.Add("0::/a/../..\n4:memory:b", "12\n")
	f.Fuzz(func(t *testing.T, groups, text string) {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "sys/fs/cgroup/memory.max": {Data: []byte(text)}}
		if limit, ok := cgroupMemory(root); ok && limit <= 0 {
			t.Fatalf("limit %d", limit)
		}
	})
}

func TestFitJournal(t *testing.T) {
	for _, mib := range []struct{ asked, limit, want int64 }{
		{32, 128, 32}, {64, 128, 32}, {512, 1024, 64}, {256, 4096, 256},
	} {
		var c config
		c.JournalSize = mib.asked << 20
		if lowered := c.fitJournal(mib.limit << 20); c.JournalSize != mib.want<<20 || lowered != (mib.want < mib.asked) {
			t.Errorf("%+v: got %d bytes, lowered %t", mib, c.JournalSize, lowered)
		}
	}
}

func TestAllowJournalGrowth(t *testing.T) {
	for _, mib := range []struct{ asked, limit, size, most int64 }{
		{0, 256, 32, 32}, {0, 1024, 32, 64}, {0, 1 << 20, 32, 192}, {32, 1 << 20, 32, 0}, {64, 1 << 20, 64, 0},
	} {
		c := defaults()
		c.JournalSize += mib.asked << 20
		if c.allowJournalGrowth(mib.limit << 20); c.JournalSize != mib.size<<20 || c.MaxJournalSize != mib.most<<20 {
			t.Errorf("%+v: got %d to %d bytes", mib, c.JournalSize, c.MaxJournalSize)
		}
	}
}

func TestUsableMemory(t *testing.T) {
	for _, c := range []struct {
		meminfo, cgroup string
		want            int64
	}{
		{"MemTotal:        2048 kB\nMemFree: 1 kB\n", "max", 2 << 20}, {"MemTotal: 2048 kB\n", "1048576", 1 << 20},
		{"MemTotal: 2048 kB\n", "4194304", 2 << 20}, {"", "1048576", 1 << 20}, {"", "", 1 << 60},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte(c.meminfo)}, "proc/self/cgroup": {Data: []byte("0::/\n")},
			"sys/fs/cgroup/memory.max": {Data: []byte(c.cgroup)}}
		if got := usableMemory(root); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
