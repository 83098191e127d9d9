package controller

import (
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const (
	// DefaultFactorKey is the setting for the replication factor of a topic that is created without one.
	DefaultFactorKey = "default.replication.factor"
	// MaxDefaultFactor is that replication factor if the key is not set, and the cluster has enough brokers.
	MaxDefaultFactor = 3
)

// ReplicaHosts counts the brokers that take new replicas. A broker that is down counts, because its replica catches up when it returns.
func ReplicaHosts(image *metadata.Image) (n int) {
	for b := range image.Brokers() {
		if isReplicaHost(image, b) {
			n++
		}
	}
	return n
}

func isReplicaHost(image *metadata.Image, b *metadata.Broker) bool {
	return !cordoned(b) && !IsDraining(image, b.ID)
}

// DefaultFactor returns the replication factor of a topic that is created without one. static is a node's properties file. A factor
// that the file sets is never lowered, so a cluster with too few brokers refuses the topic.
func DefaultFactor(image *metadata.Image, static map[string]string) int16 {
	if factor, err := config.ParseInt32(static[DefaultFactorKey]); err == nil {
		return int16(factor)
	}
	return int16(max(1, min(MaxDefaultFactor, ReplicaHosts(image))))
}
