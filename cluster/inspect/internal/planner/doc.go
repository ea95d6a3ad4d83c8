// Package planner turns an operator's request into commands, and proposes them. It refuses a change that a survey shows
// to be unsafe. In a dry run, the real state machine applies the commands to a copy of the metadata.
package planner
