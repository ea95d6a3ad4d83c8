// Package diagnosis explains a survey: what is wrong, why, and what to do. It changes nothing.
//
// The status is built in steps. The check_*.go files list every problem, outage.go decides what each range needs to
// take writes, causes.go finds the root causes, and summary.go writes the first line. For a new problem, add its name
// to package kind, and call its check in FillStatus.
package diagnosis
