package measure

import (
	"testing"

	"github.com/prometheus/procfs"
)

// PeakMemory returns the most resident bytes that one of the processes has had since its start.
func PeakMemory(t testing.TB, pids []int) (bytes uint64) {
	t.Helper()
	for _, pid := range pids {
		process, err := procfs.NewProc(pid)
		if err != nil {
			t.Fatal(err)
		}
		status, err := process.NewStatus()
		if err != nil {
			t.Fatal(err)
		}
		bytes = max(bytes, status.VmHWM)
	}
	return bytes
}
