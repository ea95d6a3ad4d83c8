// Package badday gives one secured cluster of real processes a bad day: an upgrade, and then overlapping faults, under
// applications with default settings. It judges the day as its users would: by what the applications got and how long
// they waited, by what the status said, and by what is left in the evening. See docs/internals/testing.md.
package badday
