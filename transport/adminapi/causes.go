package adminapi

// Cause is a root cause of one or more problems.
type Cause struct {
	// Kind is one of the kinds of Problem.
	Kind    string `json:"kind"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
	// Symptoms are expected to end when the cause is fixed.
	Symptoms []string `json:"symptoms,omitempty"`
}

// Values of Node.Condition.
const (
	NodeUp          = "up"
	NodeStarting    = "starting"    // its process has just started
	NodeDown        = "down"        // its machine refuses connections, so vtopd is not running
	NodeUnreachable = "unreachable" // there is no response at all, so vtopd may or may not be running
	NodeCutOff      = "cut-off"     // vtopd is running, but its heartbeats do not arrive
	NodeUnfit       = "unfit"       // vtopd is running, but may not hold leases
)
