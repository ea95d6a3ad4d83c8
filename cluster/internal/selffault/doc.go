// Package selffault has the faults that a running node injects into itself for a drill: a slow disk, and a cut of its
// peer traffic.
//
// A fault always has a length, and ends without any further call. Only a node that allows drills has a Disk and a
// Network. Other nodes use their file system and their sockets directly, and pay nothing for this package.
package selffault
