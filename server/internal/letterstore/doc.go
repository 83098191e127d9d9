// Package letterstore keeps the dead letters of the share groups that name no dead-letter topic.
//
// The letters are in the only partition of the compacted topic kafka.DeadLettersTopic. Clients can neither fetch from it nor produce to it.
// They send a query about one group to any broker, as a private tag of DescribeCluster. That broker authorizes the query, and forwards it to
// the leader of the partition, which has an index of the letters in memory.
//
// # Format
//
// Keys and values are JSON. A letter has none of its record's bytes.
//
//	key    {"group":"workers","topicId":"…","partition":0,"offset":17}
//	value  {"topic":"jobs","originalMs":…,"deliveries":6,"rejected":true}
//
// The id of a letter is the offset of that record. A resend writes the value again with "resent":{"id":…,"writtenMs":…}, which keeps the id and
// the time. A dismissal is a tombstone. A record has one letter, even if two leaders have written it. Readers skip what they cannot parse.
//
// # Bounds
//
// A letter that nobody has handled is never deleted. The index is bounded by refusing new letters instead: see maxPerGroup. Resent letters are
// deleted when their space is needed.
//
// To 0.10.0 the topic is an ordinary one. While such a node leads it, no letter can be stored or listed.
package letterstore
