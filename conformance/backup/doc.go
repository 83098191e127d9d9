// Package backup holds `millrace backup` to its claims, with the binary and with clusters that run as processes.
//
// The environment has the bounds. The defaults are small.
//
//	NODES              nodes of the source (1)
//	BACKUP_KILLS       how often a node and the backup are killed under load (1)
//	BACKUP_POINTS      how many of those points are restored and continued (2)
//
// BenchmarkHold measures the hold on commits; an iteration is a point:
//
//	NODES=3 BACKUP_PARTITIONS=10000 BACKUP_GROUPS=1000 BACKUP_PRODUCERS=200 go test -run NONE -bench Hold -benchtime 100x -timeout 1h ./backup
package backup
