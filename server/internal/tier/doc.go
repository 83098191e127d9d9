// Package tier owns what object storage has of partitions (KIP-405): it copies closed segments there, says what is there, reads it
// back through a bounded cache, and deletes it.
//
// The objects of a partition have names that tell all that is needed to load it, so that one listing does:
//
//	<prefix>/<cluster id>/<topic>-<topic id>/<partition>/
//	    00000000000000004711.00000000000000009000.7.6.1700000000000.log      a segment, byte for byte Kafka's: kafka-dump-log reads it
//	    00000000000000004711.00000000000000009000.7.6.1700000000000.index    where its chunks are (index.go); makes the segment count
//	    |                    |                    | | greatest timestamp
//	    |                    |                    | leader epoch of its last batch
//	    |                    |                    leader epoch in which it was copied
//	    |                    the offset behind it
//	    its first offset
//	    00000000000000005000.start                                           DeleteRecords moved the log's start here
//
// A copy that begins anew has the same topic id and leader epochs as before. So a partition that is tiered as a copy has its objects in
// <partition>.copy/<generation>/ instead, also after its promotion.
//
// No object changes. The .index is written last and deleted first, so that a crash between two requests leaves a segment that counts
// and is whole, or one that does not count.
//
// Leaders cut a log into segments at different offsets, so segments overlap. A Partition joins pieces of them into one row
// (row.go): at each offset it reads the segment of the latest leader, unless an unclean election has put that one on another branch
// of the log (branch.go). Reads do not wait for the store: they find chunks in the cache (cache.go), or the caller retries later.
package tier
