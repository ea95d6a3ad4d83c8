// Package vtoptest runs a vtop cluster inside a test, and lets the test kill, pause and restart its nodes.
//
//	func TestOrders(t *testing.T) {
//		cluster := vtoptest.Start(t, vtoptest.Config{})
//		cluster.CreateTopic(t, "orders", 3)
//		app := startApp(t, cluster.Brokers())
//		cluster.Leader(t, "orders", 0).Kill()
//		// Check that app loses nothing.
//	}
//
// The nodes run the code of vtopd with its default timeouts, on free ports of 127.0.0.1 and in a temporary directory.
// Any Kafka client can connect to them. Clusters share nothing, so parallel tests can each start their own.
//
// All methods are safe for concurrent use. Those that take a testing.TB wait for their result, and end the test if it
// does not come within a minute. Like t.Fatal, they must be called from the goroutine of that test.
//
// vtop calls a Kafka partition a range, and the right to lead it a lease. docs/applications.md has more.
package vtoptest
