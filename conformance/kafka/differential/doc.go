// Package differential sends the same requests to Apache Kafka and to Millrace and compares what they answer,
// field by field, and what they leave in their log files, batch by batch.
//
// A run is a list of sequences, each made from a seed. A sequence creates its own topics, sends requests that depend on earlier ones,
// and deletes its topics again. So sequences are independent, and the seed of one that differs reproduces it. Requests are built for
// each side from the same plan. The plan uses symbols for what each side chooses itself (topic ids, producer ids, fetch sessions,
// clocks); each side replaces a symbol by its own value, and the comparison puts the symbol back.
//
// With NODES=3 each side is a cluster of three nodes. Plans have the first node lead what they ask about; where the
// servers place replicas themselves, leaders, replicas and epochs are not compared.
//
// known.txt lists the differences that are known and wanted, each with its reason. An entry that nothing hits fails the run, so the
// list cannot outlive what it describes.
//
// TestOldVersions compares the versions that Kafka 4 has removed with Kafka 3.9, and has its own list.
package differential
