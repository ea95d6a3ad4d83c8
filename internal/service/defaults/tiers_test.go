package defaults

import "testing"

func TestCheckLocalLimits(t *testing.T) {
	type config = map[string]string
	for name, tc := range map[string]struct {
		own, cluster config
		ignored      bool
	}{
		"a time":              {own: config{"local.retention.ms": "0"}, ignored: true},
		"a size":              {own: config{"local.retention.bytes": "5"}, ignored: true},
		"Kafka's default":     {own: config{"local.retention.ms": "-2"}},
		"tiering turned off":  {own: config{"local.retention.ms": "5", "remote.storage.enable": "false"}},
		"tiered by default":   {own: config{"local.retention.ms": "5"}, cluster: config{"remote.storage.enable": "true"}},
		"the cluster's limit": {cluster: config{"local.retention.ms": "5"}},
	} {
		if err := CheckLocalLimits(tc.own, Changed(tc.cluster, tc.own, nil)); (err != nil) != tc.ignored {
			t.Errorf("%s: got %v, want an error: %t", name, err, tc.ignored)
		}
	}
}
