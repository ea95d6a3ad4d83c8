package defaults

import (
	"fmt"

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
