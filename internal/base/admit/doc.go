// Package admit has the one rule by which the requests of clients reach the Raft group. Each node has a Gate.
//
//  1. The gate lets in only a window of work: about as much as the state machine applies in 20 ms (window.go). Leases,
//     epochs and floors do not pass the gate, so they wait for no more than that.
//  2. Other requests wait in lanes, one for each way, user and size. The lanes get equal shares of the work, so a small
//     request does not wait behind large ones, and one user does not wait behind another (lanes.go).
//  3. A request that would wait for more than 1.5 s is refused when it arrives, with a pause for its client. Retries
//     may wait for longer. A request that only finishes earlier work is never refused (gate.go).
//  4. While another node is behind, the window opens later, until that node has caught up (lag.go).
//
// Work is counted in units. One unit is about the cost of one committed offset.
package admit
