package adminapi

// Setting is the value in effect of a topic setting, or of its cluster default.
type Setting struct {
	Name string `json:"name"`
	// BrokerName is the name of the cluster default in Kafka's tools.
	BrokerName string `json:"broker_name"`
	Value      string `json:"value"`
	// Source is topic, cluster or built-in.
	Source string `json:"source"`
}

// DefaultsRequest changes cluster defaults, under the names of the topic settings. Others keep their values.
type DefaultsRequest struct {
	// Set has the new defaults.
	Set map[string]string `json:"set,omitempty"`
	// Delete lists the defaults to reset to their built-in values.
	Delete []string `json:"delete,omitempty"`
	// DryRun only validates the change.
	DryRun bool `json:"dry_run"`
}

func (req *DefaultsRequest) check() error {
	if len(req.Set)+len(req.Delete) == 0 {
		return Errorf(CodeInvalid, "no default to change")
	}
	return (&ConfigureTopicRequest{Set: req.Set, Delete: req.Delete}).check()
}

func (req DefaultsRequest) changes() []change {
	return changeOfSettings(clusterResource, fields{"delete": req.Delete, "dry_run": req.DryRun}, "set", req.Set)
}
