// Package survey has the facts about a cluster: the metadata, and what each node has reported about itself. It decides
// what counts as alive, cut off or damaged. It sends no request, gives no advice, and changes nothing.
package survey
