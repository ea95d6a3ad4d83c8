package defaults

import (
	"fmt"
	"strings"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// ValidateTiers checks a valid change of the defaults against the topics that have tiered records. off says why the
// cluster cannot tier, or is nil.
func ValidateTiers(st *fsm.State, set map[string]string, unset []string, off error) error {
	if topicconfig.ParseTiering(set).Enabled && off != nil {
		return fmt.Errorf("%w: %s=true: %w", topicconfig.ErrInvalid, topicconfig.RemoteStorageEnable, off)
	}
	after := Changed(st.Defaults(), set, unset)
	for t := range st.Topics() {
		if st.TieredBytes(t.ID) == 0 || t.Name == audit.Topic {
			continue
		}
		if err := topicconfig.ValidateTiered(t.Settings(), Changed(after, t.Config, nil)); err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, err)
		}
	}
	return nil
}

// CheckLocalLimits returns an error for a topic that has a local limit of its own, but does not say whether it is
// tiered. own are the values that were set on the topic, and settings those in effect.
func CheckLocalLimits(own, settings map[string]string) error {
	if _, decided := own[topicconfig.RemoteStorageEnable]; decided || topicconfig.ParseTiering(settings).Enabled {
		return nil
	}
	for _, key := range []string{topicconfig.LocalRetentionMs, topicconfig.LocalRetentionBytes} {
		if value, set := own[key]; set && !strings.HasPrefix(strings.TrimSpace(value), "-") { // -1 and -2 are no limits
			return fmt.Errorf("%s has no effect without %s=true", key, topicconfig.RemoteStorageEnable)
		}
	}
	return nil
}
