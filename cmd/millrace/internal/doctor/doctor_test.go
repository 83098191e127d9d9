package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/moves"
)

// told is findings as a test compares them: levels and texts.
func told(findings []finding) string {
	var b strings.Builder
	for _, f := range findings {
		fmt.Fprintf(&b, "%s: %s\n", f.Level, f.Text)
	}
	return b.String()
}

func topic(name string, partitions ...kmsg.MetadataResponseTopicPartition) kmsg.MetadataResponseTopic {
	return kmsg.MetadataResponseTopic{Topic: &name, Partitions: partitions}
}

func partition(id, leader int32, replicas, isr int) kmsg.MetadataResponseTopicPartition {
	return kmsg.MetadataResponseTopicPartition{Partition: id, Leader: leader, Replicas: make([]int32, replicas), ISR: make([]int32, isr)}
}

// judgePartitions judges one look.
func judgePartitions(topics []kmsg.MetadataResponseTopic, minInSync map[string]int) []finding {
	var w partitionWatch
	w.see(topics, minInSync)
	return w.findings()
}

func TestDoctorNamesOnlyWhatLastsOfAPartition(t *testing.T) {
	type look struct{ epoch, leader, inSync int32 }
	for name, c := range map[string]struct {
		looks []look
		want  string
	}{
		"an election":                       {[]look{{4, -1, 2}, {5, 2, 3}}, isFine},
		"the first broker is behind":        {[]look{{4, 1, 2}, {4, 1, 3}, {4, 1, 2}}, isFine},
		"a later broker is behind":          {[]look{{5, -1, 1}, {4, 1, 3}}, isBroken},
		"a leader again, a replica missing": {[]look{{4, -1, 2}, {5, 2, 2}}, isRisky},
		"it lasts":                          {[]look{{4, 1, 1}, {4, 1, 1}}, isBroken},
	} {
		var w partitionWatch
		for _, l := range c.looks {
			p := partition(0, l.leader, 3, int(l.inSync))
			p.LeaderEpoch = l.epoch
			w.see([]kmsg.MetadataResponseTopic{topic("t", p)}, map[string]int{"t": 2})
		}
		if got := w.findings(); len(got) != 1 || got[0].Level != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}

func TestDoctorWaitsLongerForAnErrorThanForAWarning(t *testing.T) {
	for level, want := range map[string][3]bool{isFine: {true, true, true}, isRisky: {false, true, true}, isBroken: {false, false, true}} {
		findings := []finding{{Level: isFine}, {Level: level}}
		if got := [3]bool{settled(findings, 0), settled(findings, warningLasts), settled(findings, errorLasts)}; got != want {
			t.Errorf("%s: settled is %v, want %v", level, got, want)
		}
	}
}

func TestDoctorJudgesAddresses(t *testing.T) {
	e := &examination{meta: &kmsg.MetadataResponse{}, reached: map[advertised]finding{}}
	if got, want := told(e.judgeAddresses()), "error: the cluster lists no broker that is up\n"; got != want || e.allAnswer() {
		t.Errorf("got %swant %s", got, want)
	}
	for id := range int32(2) {
		e.meta.Brokers = append(e.meta.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: "localhost", Port: 9092})
		e.reached[advertised{id, "localhost:9092"}] = finding{Level: isFine, Text: "it answers"}
	}
	e.reached[advertised{2, "gone:9092"}] = finding{Level: isBroken, Text: "a broker that the cluster no longer lists"}
	want := "ok: it answers\nwarning: brokers 0 and 1 both advertise the address localhost:9092, so clients reach only one of them\n"
	if got := told(e.judgeAddresses()); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	e.meta.Topics = append(e.meta.Topics, topic("t", kmsg.MetadataResponseTopicPartition{Replicas: []int32{1, 2}}))
	if got := e.brokers(); got != 3 {
		t.Errorf("%d brokers; the one that is down has a replica, and counts", got)
	}
}

func TestDoctorJudgesNoSettingThatItCannotKnow(t *testing.T) {
	entry := func(key, value string, source kmsg.ConfigSource) configEntry {
		return configEntry{Name: key, Value: &value, Source: source}
	}
	judge := func(roles string, source kmsg.ConfigSource) string {
		return judgeSettings(replicationOf([]configEntry{
			entry("process.roles", roles, kmsg.ConfigSourceStaticBrokerConfig), entry("default.replication.factor", "1", source),
			entry("min.insync.replicas", "2", kmsg.ConfigSourceDynamicDefaultBrokerConfig),
			entry("offsets.topic.replication.factor", "3", kmsg.ConfigSourceDefaultConfig),
		}), 3, nil)[0].Level
	}
	got := [...]string{judge("broker", kmsg.ConfigSourceDefaultConfig), judge("broker", kmsg.ConfigSourceStaticBrokerConfig),
		judge("broker,controller", kmsg.ConfigSourceDefaultConfig), judgeSettings(replicationOf(nil), 3, nil)[0].Level}
	if want := [...]string{isFine, isRisky, isRisky, isSkipped}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDoctorJudgesPartitions(t *testing.T) {
	topics := []kmsg.MetadataResponseTopic{
		topic("orders", partition(0, 1, 3, 3), partition(1, -1, 3, 0), partition(2, 1, 3, 1), partition(3, 1, 3, 2)),
		topic("whole", partition(0, 1, 1, 1)),
	}
	want := `error: 1 partition without a leader, which clients can neither write to nor read from: orders-1
error: 1 partition with fewer replicas in sync than min.insync.replicas: writes with acks=all are refused: orders-2
warning: 1 partition with replicas that are not in sync: orders-3
`
	if got := told(judgePartitions(topics, map[string]int{"orders": 2})); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got, want := told(judgePartitions(topics[1:], nil)), "ok: 1 partition, each with a leader and all replicas in sync\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestDoctorJudgesDisks(t *testing.T) {
	dir := func(name string, code int16, total, usable int64) moves.Dir {
		return moves.Dir{Broker: 1, Path: name, Err: faults.Code(code, nil), Total: total, Free: usable}
	}
	got := told(judgeDisks([]moves.Dir{
		dir("/d", 0, -1, -1), dir("/a", 0, 1000<<30, 500<<30), dir("/b", 0, 1000<<30, 50<<30), dir("/c", 0, 1000<<30, 1<<30), dir("/e", kerr.KafkaStorageError.Code, -1, -1),
	}))
	want := `ok: /a of broker 1 has 500.0 GiB of 1000.0 GiB free
warning: /b of broker 1 has 50.0 GiB of 1000.0 GiB free
error: /c of broker 1 has 1.0 GiB of 1000.0 GiB free
ok: /d of broker 1 is online
error: /e of broker 1 is offline: ` + kerr.KafkaStorageError.Description + "\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestDoctorJudgesSettings(t *testing.T) {
	settings := replication{factor: 2, minInSync: 3, offsets: 3}
	want := `error: offsets.topic.replication.factor is 3 and there is 1 broker: no consumer group can work
error: default.replication.factor is 2 and there is 1 broker: topics cannot be created with the default
warning: min.insync.replicas is 3, but topics get only 2 replicas by default, so acks=all cannot give that many copies
`
	if got := told(judgeSettings(settings, 1, nil)); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	settings.minInSync, settings.millrace = 1, true
	want = "warning: __consumer_offsets has 1 replica, but offsets.topic.replication.factor is 3 and there are 3 brokers\n"
	if got := told(judgeSettings(settings, 3, []kmsg.MetadataResponseTopic{topic(offsetsTopic, partition(0, 1, 1, 1))})); got != want {
		t.Errorf("a cluster that has grown: got\n%swant\n%s", got, want)
	}
}

func TestDoctorNamesDeadVotersThatLeaveNoMargin(t *testing.T) {
	quorum := func(alive, dead int) (q cluster.QuorumState) {
		for i := range alive + dead {
			v := cluster.VoterState{ReplicaID: int32(i), ReplicaDirectoryID: [16]byte{15: byte(i + 1)}, LastFetchTimestamp: 1_000_000}
			if i >= alive {
				v.LastFetchTimestamp = -1
			}
			q.CurrentVoters = append(q.CurrentVoters, v)
		}
		return q
	}
	for _, fine := range []cluster.QuorumState{quorum(3, 0), quorum(2, 1), quorum(4, 1)} {
		if findings := judgeVoters(fine, "millrace", "h:9092"); len(findings) > 0 {
			t.Errorf("removing a voter does not help here: %v", findings)
		}
	}
	findings := judgeVoters(quorum(3, 2), "millrace", "h:9092")
	want := "millrace kafka-metadata-quorum --bootstrap-server h:9092 remove-controller --controller-id 4 --controller-directory-id AAAAAAAAAAAAAAAAAAAABQ"
	if len(findings) != 2 || !strings.HasSuffix(findings[1].Advice, want) {
		t.Errorf("got %v", findings)
	}
}
