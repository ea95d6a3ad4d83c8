// Package upgrade tests this build against the real binaries of every release: their data directories, and clusters
// that run both. The tests need the build tag "cluster".
package upgrade
