// Package gossip runs memberlist for one node. Gossip only suggests where a node may be found. It grants no rights and
// does not decide which nodes are alive, because anyone who has the key can send any message.
//
// A Service (service.go) starts memberlist (list.go), and starts it again when the node's name gets another address.
// It also reports blocked gossip ports (portcheck.go). Keys (keys.go) encrypt the messages, and can be rotated while
// the nodes run.
//
// memberlist trusts what it reads, so a screen (screen.go) gives it only the messages that vtop's nodes send
// (admit.go, msgpack.go). Compare them with memberlist's net.go after each upgrade of that library.
package gossip
