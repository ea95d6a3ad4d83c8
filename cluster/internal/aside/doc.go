// Package aside gives back the space of what a node has set aside: replicas that were moved away or replaced, and
// other files in store/aside.
//
// The rule: a segment may go once a majority of its range's present voters has synced every committed record in it,
// and the voters have verified their records (I15). Records that the metadata proves were deleted on purpose don't
// count. What cannot be checked stays (E4).
//
// A Sweeper works in rounds. It finds the items (find.go), reads their segments once (read.go), compares them with the
// metadata (rule.go), asks the voters (voters.go), and deletes what may go (sweeper.go). Without being asked, it deletes
// only items whose note allows that, which the notes of earlier releases never do.
package aside
