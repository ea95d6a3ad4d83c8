// Package imports tests and measures vtopctl import with real processes: "make import-test".
package imports
