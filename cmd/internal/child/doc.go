// Package child has what both programs need to run vtopd as a child process.
package child
