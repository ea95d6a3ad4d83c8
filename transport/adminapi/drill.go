package adminapi

import (
	"time"

	"github.com/vtop-log/vtop/internal/base/limits"
)

// Faults that a node injects into its own process during a drill.
const (
	// DrillKill: the process is killed with SIGKILL.
	DrillKill = "kill"
	// DrillPause: the process is stopped with SIGSTOP and resumes after PauseMS.
	DrillPause = "pause"
	// DrillRestart: the process ends as on SIGTERM.
	DrillRestart = "restart"
	// DrillWipe: the directory of one replica is removed, then the process is killed.
	DrillWipe = "wipe"
	// DrillSlowDisk: for PauseMS, each sync takes SyncDelayMS longer, and succeeds.
	DrillSlowDisk = "slow-disk"
	// DrillCutOff: for PauseMS, the peer connections are silent in both directions. The other ports keep working.
	DrillCutOff = "cut-off"
)

// MaxDrillPause bounds DrillPause, DrillSlowDisk and DrillCutOff.
const MaxDrillPause = time.Minute

// DrillRequest asks a node to inject a fault into its own process.
type DrillRequest struct {
	// Node is the target. Any other node refuses the request.
	Node string `json:"node"`
	// Fault is kill, pause, restart, wipe, slow-disk or cut-off.
	Fault string `json:"fault"`
	// PauseMS is the length of a pause, a slow disk or a cut in milliseconds, from 1 to a minute (MaxDrillPause).
	PauseMS int64 `json:"pause_ms,omitempty"`
	// SyncDelayMS is how much longer each sync of a slow disk takes, from 1 to two seconds.
	SyncDelayMS int64 `json:"sync_delay_ms,omitempty"`
	// Topic and Range identify the replica to wipe. A body without Range selects range 0.
	Topic string `json:"topic,omitempty"`
	Range int32  `json:"range,omitempty"`
}

// DrillResult says what is about to happen to the node that answers.
type DrillResult struct {
	Node        string `json:"node"`
	Fault       string `json:"fault"`
	PID         int    `json:"pid"`
	Incarnation uint64 `json:"incarnation"`
	// InMS is the delay between the response and the fault.
	InMS int64 `json:"in_ms"`
	// ReturnsBy describes how the process is restarted: by a supervisor, or by itself.
	ReturnsBy string `json:"returns_by"`
}

// LocalDrills describes a node that was started with --allow-drills.
type LocalDrills struct {
	ReturnsBy string `json:"returns_by"`
}

func (req *DrillRequest) check() error {
	if req.Node == "" {
		return Errorf(CodeInvalid, "no node is named")
	}
	switch req.Fault {
	case DrillKill, DrillRestart:
	case DrillSlowDisk:
		if most := limits.DrillSyncDelay.Milliseconds(); req.SyncDelayMS < 1 || req.SyncDelayMS > most {
			return Errorf(CodeInvalid, "sync delay of %d ms: want 1 to %d", req.SyncDelayMS, most)
		}
		fallthrough
	case DrillPause, DrillCutOff:
		if req.PauseMS < 1 || req.PauseMS > MaxDrillPause.Milliseconds() {
			return Errorf(CodeInvalid, "%s of %d ms: want 1 to %d", req.Fault, req.PauseMS, MaxDrillPause.Milliseconds())
		}
	case DrillWipe:
		if req.Topic == "" || req.Range < 0 {
			return Errorf(CodeInvalid, "wipe of topic %q range %d: want a topic, and a number from 0", req.Topic, req.Range)
		}
	default:
		return Errorf(CodeInvalid, "fault %q: want kill, pause, restart, wipe, slow-disk or cut-off", req.Fault)
	}
	return nil
}
