//go:build !linux

package main

import "github.com/hashicorp/go-hclog"

// raiseTimerSlack does nothing, because only Linux has this setting.
func raiseTimerSlack(hclog.Logger) {}
