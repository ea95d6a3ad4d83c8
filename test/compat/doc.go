// Package compat tests that programs written against the latest release keep working. It compares this build with that
// release's source and binaries, and fails if something is missing for which the changelog has no upgrade step. The
// tests need the build tag "cluster".
package compat
