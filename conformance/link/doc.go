// Package link holds `millrace link` to its claims, with the binary and its commands, between clusters that run as processes.
//
// The environment has the bounds. The defaults are small.
//
//	NODES              nodes of each cluster (1)
//	LINK_SECONDS       how long Apache Kafka is under load (4)
//	LINK_KILL_SECONDS  the time between two kills; each kills one node of either cluster (LINK_SECONDS: one kill, in the middle)
//	LINK_LAG_MS        the bound for 99 % of the records outside of kills (none: the lag is only reported)
//	LINK_PARTITIONS    partitions that are promoted at once (40)
//	LINK_GROUPS        groups that are promoted with them (8)
//	LINK_PROMOTE_MS    the bound from the last write there to the first one here (none: the time is only reported)
//	LINK_SWAPS         how often two clusters swap and swap back (3)
//	LINK_SOURCE        "kafka" has Apache Kafka as the source of the other tests, too
//
// The hour:
//
//	NODES=3 LINK_SECONDS=3600 LINK_KILL_SECONDS=60 LINK_LAG_MS=1000 go test -v -timeout 2h -run TestCopyOfApacheKafka ./link
//
// A large promotion, and the swaps:
//
//	NODES=3 LINK_PARTITIONS=1000 LINK_GROUPS=100 LINK_PROMOTE_MS=10000 go test -v -run 'ManyGroups|Swap' ./link
//
// The migration from Kafka 2.8 and 3.9 with ZooKeeper, and back:
//
//	LONG=1 go test -v -timeout 30m -run TestMigrationFromZooKeeper ./link
package link
