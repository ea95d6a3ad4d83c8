// Package site tests the manual that "make site" builds: its checks, and its pages in headless Chromium.
//
// With VTOP_SCREENSHOTS=DIR, the tests save the pages that they inspect.
package site
