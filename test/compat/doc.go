// Package compat tests that programs written against a release keep working. It compares this build with the source
// and the binaries of every release, and fails if something that a release offered is missing. The tests need the
// build tag "cluster".
package compat
