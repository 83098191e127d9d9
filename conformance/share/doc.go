// Package share lets other people's share consumers take records from a topic as from a queue (KIP-932): Java's KafkaShareConsumer and
// that of franz-go, several in one group.
//
// A member of Java's is a process of its own, so that it can die as members do:
//
//	Member.java BOOTSTRAP GROUP TOPIC [SETTING=VALUE...]
//
// The value of a record says what becomes of it: reject-…, never-… (released each time), again-… (released once), hold-… (kept by the first
// member that gets it), and any other is accepted. Members print what happens, a line each, and leave when their input ends:
//
//	got PARTITION OFFSET DELIVERIES VALUE MILLISECONDS
//	done PARTITION OFFSET accept|release|reject     the broker has confirmed it
//	failed PARTITION OFFSET EXCEPTION               the broker has refused the acknowledgement, or has not answered
//
// SHARE_SERVER=kafka runs all of it against Apache Kafka.
package share
