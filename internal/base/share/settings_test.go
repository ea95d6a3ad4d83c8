package share

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestParse_HasKafkasDefaults(t *testing.T) {
	want := Settings{Session: 45 * time.Second, Heartbeat: 5 * time.Second, LockTime: 30 * time.Second, Renew: true,
		Deliveries: 5, Locks: 2000, Back: -1}
	if got := Parse(map[string]string{"consumer.session.timeout.ms": "1", settingLocks: "x"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if !slices.IsSortedFunc(All(), func(a, b Setting) int { return strings.Compare(a.Name, b.Name) }) {
		t.Error("the settings are not sorted")
	}
}

func TestCheck_NamesTheValueAndWhatIsAllowed(t *testing.T) {
	for _, tc := range []struct{ name, value, want string }{
		{settingLocks, " 100 ", ""},
		{SettingRenew, "FALSE", ""},
		{settingLocks, "10001", `"10001": want 100 to 10000`},
		{settingLockTime, "30s", `"30s": want 1000 to 3600000`},
		{settingDeliveries, "1", "want 2 to"},
		{SettingRenew, "no", "true or false"},
		{settingIsolation, "committed", "read_committed or"},
		{SettingReset, "by_duration:1h", "PT1H30M"},
		{SettingHeartbeat, "45000", "must be less than"},
		{"share.auto.offset", "earliest", SettingReset},
	} {
		err := Check(map[string]string{tc.name: tc.value})
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s=%s: got %v, want %q", tc.name, tc.value, err, tc.want)
		}
	}
}

// The cases are among the examples of java.time.Duration.parse, and of what it refuses.
func TestParseByDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT20.345S": 20 * time.Second, "PT15M": 15 * time.Minute, "pt10h": 10 * time.Hour, "P2D": 48 * time.Hour,
		"P2DT3H4M": 51*time.Hour + 4*time.Minute, "PT0S": 0, "P999999999999999D": 36500 * 24 * time.Hour,
		"P": -1, "PT": -1, "P1DT": -1, "P1M": -1, "P1W": -1, "-PT1H": -1, "": -1,
	} {
		if got, ok := parseByDuration("by_duration:" + text); got != want || ok != (want >= 0) {
			t.Errorf("%q: got %s, %t; want %s", text, got, ok, want)
		}
	}
}

func FuzzSettings(f *testing.F) {
	for _, row := range All() {
		f.Add(row.Name, row.Default)
	}
	f.Add(SettingReset, "by_duration:P106752DT2562048H1S")
	f.Fuzz(func(t *testing.T, name, value string) {
		config := map[string]string{name: value}
		s := Parse(config)
		if s.Locks < 100 || s.Locks > MaxLocks || s.Deliveries < 2 || s.LockTime < time.Second || s.Back < -1 {
			t.Fatalf("got %+v", s)
		}
		if Check(config) != nil && name != SettingHeartbeat && s != Parse(nil) {
			t.Fatalf("a refused value has an effect: %+v", s)
		}
	})
}
