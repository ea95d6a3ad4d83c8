// Package format1pb holds the protobuf messages of data format 1. format1.proto is the source, and tools/generate.sh
// writes format1.pb.go from it.
package format1pb
