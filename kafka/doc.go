// Package kafka serves the Kafka wire protocol on top of a Node. A Kafka partition is called a range in vtop.
//
// Server owns the listeners and connections. Each connection (conn.go) has two goroutines. The reader reads requests,
// passes the batches of Produce requests to the node in order, and puts every request into a bounded queue
// (queue.go). The writer takes requests from the queue in order. It waits for the acknowledgement of a Produce, or
// runs any other request, and writes the response. As a result, responses are in request order, Produce requests are
// pipelined, and a slow client holds at most one response in memory.
//
// Each API has a file named after its key and name, with its contract at the top. apis.go lists the APIs and their
// versions, which match one Kafka release. errors.go maps vtop's errors to Kafka's error codes. guard.go validates a
// request before it is decoded, so that a false array length allocates nothing. topics.go looks up topics by name or
// id. kmsg does all decoding and encoding, except for the Fetch response, which fetch_encode.go builds around the raw
// batches.
//
// The server uses the node only through the interface Node (node.go).
//
// The only client state that outlives a connection is quota usage. The Node makes all decisions about leases,
// replicas, groups and transactions.
package kafka
