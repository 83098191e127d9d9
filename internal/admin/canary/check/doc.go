// Package check decides whether a cluster has kept the records and offsets that it acknowledged.
//
// It is pure: callers report what they sent and what they received, with the time. Nothing here is safe for concurrent use.
//
// A record is checked in three ways, none of which needs memory that grows with the length of the run:
//
//  1. Its key says where it belongs, and determines its value. That finds corrupt and misplaced records without any state.
//  2. It has an entry in its partition's window from its write until both the producer and the consumer have reported on it, in either
//     order. That finds loss, duplicates, reordering and broken transactions. A full window admits no more writes.
//  3. Once read, it is added to the count and the digest of a block of offsets. A [Reread] compares the blocks with the log, which finds
//     records that were lost or changed after their first read. Blocks are dropped before retention may delete their records.
package check
