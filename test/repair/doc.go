// Package repair tests seal and repair with real vtopd processes. Replicas that are missing, wiped, damaged or far
// behind must become voters again while clients write and nodes die.
package repair
