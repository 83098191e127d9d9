package wire

// baselines has the APIs whose oldest versions Apache Kafka 4 has removed (KIP-896), with the first version that it has kept.
var baselines = map[APIKey]int16{
	KeyProduce: 3, KeyFetch: 4, KeyListOffsets: 1, KeyOffsetCommit: 2, KeyOffsetFetch: 1, KeyOffsetForLeaderEpoch: 2,
	KeyCreateTopics: 2, KeyDeleteTopics: 1, KeyDescribeConfigs: 1, KeyAlterReplicaLogDirs: 1, KeyDescribeLogDirs: 1,
	KeyDescribeAcls: 1, KeyCreateAcls: 1, KeyDeleteAcls: 1, KeyWriteTxnMarkers: 1,
	KeyCreateDelegationToken: 1, KeyRenewDelegationToken: 1, KeyExpireDelegationToken: 1, KeyDescribeDelegationToken: 1,
}

// Baseline returns the oldest version of an API that Apache Kafka 4 and every release of Millrace serve. Brokers answer older versions
// for the sake of old clients, but a node never sends one.
func (k APIKey) Baseline() int16 {
	info, _ := Lookup(k)
	return max(info.MinVersion, baselines[k])
}
