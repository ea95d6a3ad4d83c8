// Package backup tests backups. "make test" runs one node in the test's process, on a directory and on an S3 server
// with faults. "make store-test" adds real processes and SeaweedFS.
package backup
