// Package bench measures what failover, repair, start and other operations cost with real vtopd processes (make bench).
// Package internal/compare measures reads, writes and transactions next to other systems.
package bench
