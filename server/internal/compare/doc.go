// Package compare decides whether the replicas of a partition are equal, and which one is not. It has no clock, goroutine or file: a
// Cluster carries its questions.
//
// The leader takes its high watermark as the end, and waits until each in-sync replica has reached it. One attempt then compares:
//
//	start ........................ intact ....................... end
//	  │                              │ batches, by their headers    │   or their records, if a cleaner may have rewritten them
//	  │ the table of keys, if anything was compacted                │   with the cleaners paused, and an end chosen after that
//	  the starts                               the open transactions
//
// Each replica answers with sums over 64 buckets. An unequal bucket is asked for again, until its items are few enough to be listed
// (search.go). Equal sums end the comparison after one attempt. A difference counts only if the next attempt, which has another seed,
// names the same replica for the same part. An attempt is void if the leader epoch, the ISR or a log changes under it.
//
// The minority is named, and all replicas if there is no majority. Nothing is repaired, because a majority can be wrong.
package compare
