// Package replication has the rules by which replicas agree on a log, as pure code without clocks, locks or I/O.
//
// Lead decides for a leader what is committed and which ISR to ask the controller for. Follower decides what a follower asks, and what
// it does with the answer; Comparison is the leader's part in that, and LeaderYield its part while its log may be an older copy. The
// transcripts in testdata show them at work. Vet, Seam and CommonEnd decide what the leader of a linked partition takes from another cluster.
package replication
