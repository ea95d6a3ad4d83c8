// Package repo tests the repository itself: its import rules, its Makefile, and that the docs agree with the code.
// The tests with the build tag "style" are advice on words and sizes, and only "make style" runs them.
package repo
