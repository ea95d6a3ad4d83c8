package diagnosis

import "github.com/vtop-log/vtop/cluster/inspect/internal/survey"

// Diagnosis explains one survey.
type Diagnosis struct{ *survey.Survey }
