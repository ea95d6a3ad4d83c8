// Package audit records what the clients of a topic wrote and read, and checks it against the log.
//
// A Ledger produces records and keeps every acknowledgement. An Observer consumes the records and polls the start and
// end offsets of each range. Leases tracks which node led which range. CheckLedger, Observer.Check and Leases.Outcome
// then report every violated guarantee as a Breach of K1 to K6, and CheckTransactions of K7. LongestOutage measures
// how long no record was acknowledged.
//
// vtopctl drill and the tests with real processes share this package, so a drill checks as much as a test does.
package audit
