// Package harness runs real vtopd processes on real directories and observes them from outside: through the Kafka
// port with real clients, through the admin port, and by reading their files. It provides the checks K1 to K5 that
// end every fault test (see docs/internals/faults.md):
//
//	K1  every acknowledged record is readable at its acknowledged offset
//	K2  one (range, offset) has one value, for all readers and all replicas
//	K3  the end offset, floor and log start that a client sees never decrease
//	K4  an idempotent producer's record appears once
//	K5  below the committed floor, all replicas have identical segments
package harness
