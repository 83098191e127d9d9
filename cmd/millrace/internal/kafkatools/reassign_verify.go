package kafkatools

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// verify says how far a reassignment is, and removes its throttles when nothing moves any more.
func (r *reassigner) verify() error {
	file, err := r.readReassignment()
	if err != nil {
		return err
	}
	moving, err := r.movingNow(nil)
	if err != nil {
		return err
	}
	now, err := r.current(topicsOf(file))
	if err != nil {
		return err
	}
	slices.SortStableFunc(file, func(a, b targetAssignment) int { return offsets.Compare(a.TopicPartition, b.TopicPartition) })
	r.Printf("Status of partition reassignment:\n")
	for i, w := range file {
		if i+1 < len(file) && file[i+1].TopicPartition == w.TopicPartition {
			continue // the last one counts
		}
		current := now.replicas[w.TopicPartition]
		switch _, is := moving[w.TopicPartition]; {
		case is:
			r.Printf("Reassignment of partition %s is still in progress.\n", w)
		case slices.Equal(current, w.replicas):
			r.Printf("Reassignment of partition %s is completed.\n", w)
		default:
			r.Printf("There is no active reassignment of partition %s, but replica set is %s rather than %s.\n", w, command.JoinIDs(current), command.JoinIDs(w.replicas))
		}
	}
	over, err := r.verifyMoves(directoryMoves(file))
	if err != nil {
		return err
	}
	if len(moving) > 0 || !over || r.Has("preserve-throttles") {
		return nil
	}
	return r.clearThrottles(file)
}

// verifyMoves says where replicas are that were to move to another directory, and reports whether none moves any more.
func (r *reassigner) verifyMoves(to map[replicaAt]string) (over bool, err error) {
	logDirs, err := r.describeLogDirs(to)
	if err != nil {
		return false, err
	}
	over = true
	for _, replica := range slices.SortedFunc(maps.Keys(to), compareReplicas) {
		switch at, target := logDirs[replica], to[replica]; {
		case at.current == "":
			r.Printf("Partition %s is not found in any live log dir on broker %d. There is likely an offline log directory on the broker.\n", replica.TopicPartition, replica.broker)
		case at.future == target:
			over = false
			r.Printf("Reassignment of replica %s is still in progress.\n", replica)
		case at.future != "":
			over = false
			r.Printf("Partition %s on broker %d is being moved to log dir %s instead of %s.\n", replica.TopicPartition, replica.broker, at.future, target)
		case at.current == target:
			r.Printf("Reassignment of replica %s completed successfully.\n", replica)
		default:
			r.Printf("Partition %s on broker %d is not being moved from log dir %s to %s.\n", replica.TopicPartition, replica.broker, at.current, target)
		}
	}
	if len(to) == 0 {
		r.Printf("\n")
	}
	return over, nil
}

// replicaDirs has the current and the future log directory of a replica.
type replicaDirs struct{ current, future string }

// describeLogDirs asks brokers where their replicas are.
func (r *reassigner) describeLogDirs(replicas map[replicaAt]string) (map[replicaAt]replicaDirs, error) {
	requested := make(map[int32][]kafka.TopicPartition)
	for replica := range replicas {
		requested[replica.broker] = append(requested[replica.broker], replica.TopicPartition)
	}
	logDirs := make(map[replicaAt]replicaDirs)
	for _, broker := range slices.Sorted(maps.Keys(requested)) {
		if r.brokers == nil {
			return nil, fmt.Errorf("controllers do not know of log directories: use --bootstrap-server in place of --bootstrap-controller")
		}
		dirs, err := moves.LogsOf(r, r.brokers, broker, requested[broker])
		if err != nil {
			return nil, withClass(err)
		}
		for _, dir := range dirs {
			for _, log := range dir.Replicas {
				replica := replicaAt{kafka.TopicPartition{Topic: log.Topic, Partition: log.Partition}, broker}
				at := logDirs[replica]
				if log.Future {
					at.future = dir.Path
				} else {
					at.current = dir.Path
				}
				logDirs[replica] = at
			}
		}
	}
	return logDirs, nil
}
