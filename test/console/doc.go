// Package console tests the console in headless Chromium, against real nodes, and measures its cost.
//
// With VTOP_SCREENSHOTS=DIR, the tests save each page that they inspect: light and dark, wide and narrow.
package console
