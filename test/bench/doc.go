// Package bench contains the benchmarks that run real vtopd processes (make bench). Each also measures the disk or
// the client alone in the same run, because the figures are meaningful only as ratios.
package bench
