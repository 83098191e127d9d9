// Package oldclients runs old releases of client libraries against a node. Each one produces with its codecs, consumes its own records and
// those of a current client, and commits.
//
// The programs in testdata have one command line:
//
//	DRIVER ADDRESS TOPIC CODEC,... COUNT TOTAL [PROTOCOL]
//
// A driver writes COUNT records with each codec to partition 0. The key is CODEC-NUMBER, and the value is the key 20 times. It then reads
// TOTAL records from the start in the group TOPIC, prints "OFFSET KEY VALUE" for each, and commits. PROTOCOL is the release of
// Kafka that the client is told to assume.
//
// Clients that need a compiler or npm run with LONG=1. CLIENT_SERVER=kafka runs the test against Apache Kafka 3.9.
package oldclients
