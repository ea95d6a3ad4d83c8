// Package nats compares vtop with NATS JetStream. It is a module of its own, so that vtop does not depend on NATS.
package nats
