package kafkatools

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// execute begins a reassignment: throttles first, then the partitions, then the directories.
func (r *reassigner) execute() error {
	file, err := r.readReassignment()
	if err == nil {
		err = checkReassignment(file)
	}
	if err != nil {
		return err
	}
	moving, err := r.movingNow(nil)
	if err != nil {
		return err
	}
	if len(moving) > 0 && !r.Has("additional") {
		return ends("Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new partition assignment in addition to the existing one. " +
			"The --additional flag can also be used to change the throttle by resubmitting the current reassignment.")
	}
	now, err := r.current(topicsOf(file))
	if err != nil {
		return err
	}
	current := make(map[kafka.TopicPartition][]int32)
	var missing []string
	for _, w := range file {
		for _, id := range w.replicas {
			if _, known := now.racks[id]; !known {
				return fmt.Errorf("Unknown broker id %d", id)
			}
		}
		if replicas, known := now.replicas[w.TopicPartition]; known {
			current[w.TopicPartition] = replicas
		} else {
			missing = append(missing, w.String())
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("org.apache.kafka.common.errors.UnknownTopicOrPartitionException: Unable to find partition: %s", strings.Join(missing, ", "))
	}
	dirs, err := r.directories(now, current)
	if err != nil {
		return err
	}
	r.Printf("Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option during rollback\n", reassignmentJSON(current, dirs))

	to, throttle, dirThrottle := directoryMoves(file), r.Int("throttle"), r.Int("replica-alter-log-dirs-throttle")
	if throttle >= 0 || dirThrottle >= 0 {
		r.Printf("Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.\n")
	}
	if throttle >= 0 {
		if err := r.throttleBrokers(file, moving, current, now, throttle); err != nil {
			return err
		}
	}
	if dirThrottle >= 0 {
		var brokers []int32
		for replica := range to {
			brokers = append(brokers, replica.broker)
		}
		if err := moves.ThrottleDirectories(r, r.nodes(), brokers, dirThrottle); err != nil {
			return withClass(err)
		}
		r.Printf("The replica-alter-dir throttle limit was set to %d B/s\n", dirThrottle)
	}
	failed, err := r.alter(file, !r.Has("disallow-replication-factor-change"))
	if err != nil {
		return err
	}
	if len(failed) > 0 {
		return ends("Error reassigning partition(s):\n%s", strings.Join(failed, "\n"))
	}
	partitions := partitionsIn(file)
	r.Printf("Successfully started partition reassignment%s for %s\n", plural(len(partitions)), joinPartitions(partitions))
	if len(to) == 0 {
		return nil
	}
	return r.moveDirectories(to)
}

func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}

func joinPartitions(partitions []kafka.TopicPartition) string {
	slices.SortFunc(partitions, offsets.Compare)
	return tool.Join(partitions, ",")
}

// topicsOf returns the topics of a file, sorted and each once.
func topicsOf(file []targetAssignment) []string {
	return slices.Sorted(maps.Keys(offsets.ByTopic(partitionsIn(file))))
}

// alter asks for other replicas, or with nil for those before the reassignment. It returns a line for each partition that was refused.
func (r *reassigner) alter(file []targetAssignment, anyFactor bool) (failed []string, err error) {
	replicas := make(moves.Replicas)
	for _, w := range file {
		replicas[w.TopicPartition] = w.replicas
	}
	refused, err := moves.Assign(r, r.nodes(), replicas, anyFactor)
	if len(refused) > 0 {
		return strings.Split(refused.Err().Error(), "\n"), nil
	}
	return nil, withClass(err)
}

// moveDirectories has brokers move replicas to other directories. One that has no replica yet is asked again.
func (r *reassigner) moveDirectories(to map[replicaAt]string) error {
	for end := time.Now().Add(time.Duration(r.Int("timeout")) * time.Millisecond); ; {
		begun, err := r.alterDirectories(to)
		if err != nil {
			return err
		}
		slices.SortFunc(begun, compareReplicas)
		for _, replica := range begun {
			r.Printf("Successfully started moving log directory to %s for replica %s-%d with broker %d \n", to[replica], replica.Topic, replica.Partition, replica.broker)
			delete(to, replica)
		}
		if len(to) == 0 {
			return nil
		}
		if !time.Now().Before(end) {
			late := slices.SortedFunc(maps.Keys(to), compareReplicas)
			return ends("Timed out before log directory move%s could be started for: %s", plural(len(late)), tool.Join(late, ","))
		}
		if retry.Sleep(r, 100*time.Millisecond) != nil {
			return r.Err()
		}
	}
}

// alterDirectories sends AlterReplicaLogDirs to every broker that is named, and returns the replicas that it took.
func (r *reassigner) alterDirectories(to map[replicaAt]string) (begun []replicaAt, err error) {
	requests := make(map[int32]*kmsg.AlterReplicaLogDirsRequest)
	for _, replica := range slices.SortedFunc(maps.Keys(to), compareReplicas) {
		request := requests[replica.broker]
		if request == nil {
			request = kmsg.NewPtrAlterReplicaLogDirsRequest()
			requests[replica.broker] = request
		}
		request.Dirs = append(request.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Dir: to[replica],
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: replica.Topic, Partitions: []int32{replica.Partition}}}})
	}
	for _, broker := range slices.Sorted(maps.Keys(requests)) {
		response, err := r.brokers.Broker(int(broker)).RetriableRequest(r, requests[broker])
		if err != nil {
			return nil, kafkaerr.Explain(err)
		}
		for _, t := range response.(*kmsg.AlterReplicaLogDirsResponse).Topics {
			for _, p := range t.Partitions {
				replica := replicaAt{kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}, broker}
				switch err := kafkaerr.Code(p.ErrorCode, nil); {
				case err == nil:
					begun = append(begun, replica)
				case !errors.Is(err, kerr.ReplicaNotAvailable):
					return nil, fmt.Errorf("Failed to alter dir for %s: %s", replica, kafkaerr.Java(err))
				}
			}
		}
	}
	return begun, nil
}

// cancel goes back, for the partitions and replicas of the file that are still on their way.
func (r *reassigner) cancel() error {
	file, err := r.readReassignment()
	if err != nil {
		return err
	}
	moving, err := r.movingNow(partitionsIn(file))
	if err != nil {
		return err
	}
	if len(moving) == 0 {
		r.Printf("None of the specified partition reassignments are active.\n")
	} else {
		var back []targetAssignment
		for tp := range moving {
			back = append(back, targetAssignment{TopicPartition: tp})
		}
		failed, err := r.alter(back, true)
		if err != nil {
			return err
		}
		if len(failed) > 0 {
			return ends("Error cancelling partition reassignment%s for:\n%s", plural(len(failed)), strings.Join(failed, "\n"))
		}
		r.Printf("Successfully cancelled partition reassignment%s for: %s\n", plural(len(back)), joinPartitions(partitionsIn(back)))
	}
	to := directoryMoves(file)
	logDirs, err := r.describeLogDirs(to)
	if err != nil {
		return err
	}
	back := make(map[replicaAt]string) // a replica that is sent where it is stops moving
	for replica := range to {
		if dir := logDirs[replica]; dir.future != "" {
			back[replica] = dir.current
		}
	}
	if len(back) == 0 {
		r.Printf("None of the specified partition moves are active.")
	} else if err := r.moveDirectories(back); err != nil {
		return err
	}
	if r.Has("preserve-throttles") {
		return nil
	}
	return r.clearThrottles(file)
}

// throttleBrokers sets the throttles of a reassignment, and of those that are under way: which replicas, on their topics, and how fast,
// on the brokers that have them.
func (r *reassigner) throttleBrokers(file []targetAssignment, moving map[kafka.TopicPartition]moves.Reassignment, current map[kafka.TopicPartition][]int32, now clusterState, rate int64) error {
	all := make(map[kafka.TopicPartition]moves.Step)
	for tp, m := range moving {
		from := slices.DeleteFunc(slices.Clone(m.Replicas), func(id int32) bool { return slices.Contains(m.Adding, id) })
		all[tp] = moves.Step{TopicPartition: tp, From: from, To: m.Replicas}
	}
	for _, w := range file {
		from := current[w.TopicPartition]
		if m, known := all[w.TopicPartition]; known {
			from = m.From
		}
		all[w.TopicPartition] = moves.Step{TopicPartition: w.TopicPartition, From: from, To: w.replicas}
	}
	plan := moves.Plan(slices.Collect(maps.Values(all)))
	if err := moves.Throttle(r, r.nodes(), plan, r.live(plan.Brokers(), now, "set"), rate); err != nil {
		return withClass(err)
	}
	r.Printf("The inter-broker throttle limit was set to %d B/s\n", rate)
	return nil
}

// live returns those of the brokers that are up, sorted, and warns of the others: only a broker itself takes its settings,
// and moving replicas away from a dead one must not fail for that.
func (r *reassigner) live(brokers []int32, now clusterState, done string) (up []int32) {
	var down []int32
	slices.Sort(brokers)
	for _, id := range slices.Compact(brokers) {
		if _, known := now.racks[id]; known {
			up = append(up, id)
		} else {
			down = append(down, id)
		}
	}
	if len(down) > 0 {
		fmt.Fprintf(r.Stderr, "WARN the throttle is not %s on broker%s %s: not running\n", done, plural(len(down)), command.JoinIDs(down))
	}
	return up
}

// clearThrottles removes the throttles of all brokers, and of the topics of a file.
func (r *reassigner) clearThrottles(file []targetAssignment) error {
	now, err := r.current(nil)
	if err != nil {
		return err
	}
	brokers := slices.Collect(maps.Keys(now.racks))
	for _, w := range file {
		brokers = append(brokers, w.replicas...)
	}
	brokers = r.live(brokers, now, "cleared")
	topics := topicsOf(file)
	r.Printf("Clearing broker-level throttles on broker%s %s\n", plural(len(brokers)), command.JoinIDs(brokers))
	if err := moves.Unthrottle(r, r.nodes(), brokers, nil); err != nil {
		return withClass(err)
	}
	r.Printf("Clearing topic-level throttles on topic%s %s\n", plural(len(topics)), strings.Join(topics, ","))
	return withClass(moves.Unthrottle(r, r.nodes(), nil, topics))
}

// reassignmentJSON writes replicas in the form of a reassignment file.
func reassignmentJSON(replicas moves.Replicas, dirs map[replicaAt]string) string {
	return replicas.File(func(tp kafka.TopicPartition, broker int32) string { return dirs[replicaAt{tp, broker}] })
}
