// Package selffault has the faults that a running node injects into itself, for a drill or for vtoptest: a slow disk,
// and a network that is silent or broken.
//
// Only a node that allows faults has a Disk or a Network. Other nodes use their file system and their sockets directly,
// and pay nothing for this package.
package selffault
