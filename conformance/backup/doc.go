// Package backup holds `millrace backup` to its claims, with the binary and with clusters that run as processes.
//
// The environment has the bounds. The defaults are small.
//
//	NODES              nodes of the source (1)
//	BACKUP_KILLS       how often a node and the backup are killed under load (1)
//	BACKUP_POINTS      how many points are restored and continued (2)
//	BACKUP_MINUTES     how long Kafka Streams runs between kills (2)
//	BACKUP_PARTITIONS  partitions in a benchmark (1000)
//	BACKUP_GROUPS      its groups (100)
//	BACKUP_PRODUCERS   its transactional producers (20)
//	BACKUP_MB          megabytes a second in BenchmarkRecoveryPoint (1); the disk keeps them for each replica and for the backup
//
// With LONG=1 the bad release of Kafka Streams runs for a minute. The other tests with Kafka Streams need LONG=1, and -artifacts keeps
// their backups. An iteration of a benchmark is a point, or 10 seconds.
//
//	export NODES=3
//	LONG=1 BACKUP_MINUTES=60 BACKUP_POINTS=50 go test -v -run KafkaStreams -timeout 2h ./backup
//	BACKUP_MB=50 go test -run NONE -bench RecoveryPoint -benchtime 360x -timeout 2h ./backup
//	BACKUP_PARTITIONS=10000 BACKUP_GROUPS=1000 BACKUP_PRODUCERS=200 go test -run NONE -bench Hold -benchtime 100x -timeout 1h ./backup
package backup
