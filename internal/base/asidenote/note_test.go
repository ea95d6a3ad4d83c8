package asidenote

import "testing"

func TestDecode_Notes(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want Note
	}{
		"of an earlier release": {"replaced by the repaired replica 7\n", Note{Cause: "replaced by the repaired replica 7"}},
		"with every line": {"moved\ndelete: automatically\ndisk: old copy\nkeep: it has lost records\n",
			Note{Cause: "moved", Automatic: true, OldCopy: true, Kept: "it has lost records"}},
		"saved on Windows":          {"moved\r\ndelete: automatically\r\n\r\n", Note{Cause: "moved", Automatic: true}},
		"with an operator's remark": {"moved\ndelete: automatically\nask Ops\n", Note{"moved", true, false, "ask Ops", false}},
		"empty":                     {"", Note{}},
	} {
		if got := Decode([]byte(c.text)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("moved\ndelete: automatically\ndisk: old copy\nkeep: keep: why\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if n := Decode(data); Decode(n.Encode()) != n {
			t.Errorf("%+v became %+v", n, Decode(n.Encode()))
		}
	})
}
