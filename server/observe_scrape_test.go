package server

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A group may be called by any bytes; what it is called takes no figure away.
func TestFiguresOfAGroupThatIsNotText(t *testing.T) {
	s := started(t, on(t, vfs.NewMem(), "offsets.topic.replication.factor", "1", "offsets.topic.num.partitions", "1"))
	b := (&bench{node: s, client: clientOf(t, s)}).on(t)
	topic := b.topic("t")
	b.produce(topic, &kgo.Record{Value: []byte("v")})
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, 0, -1)
	for _, group := range []string{"\xff", "\xfe", `\xff`, "g"} { // one is called as another is shown
		if err := kadm.NewClient(b.client).CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
	}
	wants(t, s, "/metrics", 200, `kafka_consumergroup_lag_sum{consumergroup="\\xff",group="\\xff",topic="t"} 1`, `kafka_consumergroup_lag_sum{consumergroup="\\xfe",group="\\xfe",topic="t"} 1`,
		`kafka_consumergroup_lag_sum{consumergroup="g",group="g",topic="t"} 1`, `kafka_server_brokertopicmetrics_messagesin_total{topic="t"} 1`, "millrace_build_info{kafka=\""+KafkaLevel+"\",version=\""+Version()+"\"} 1")
}

// Who finds the memory budget used up is counted: one who waits in vain has waited, and got nothing.
func TestFiguresOfTheMemoryBudget(t *testing.T) {
	s := started(t, on(t, vfs.NewMem()))
	wants(t, s, "/metrics", 200, "\nmillrace_memory_waits_total 0\n", "\nmillrace_memory_refusals_total 0\n", "\nmillrace_memory_budget_bytes 6.7108864e+07\n")
	gone, leave := context.WithCancel(t.Context())
	leave()
	b := s.node.budget
	b.Charge(b.Limit())
	defer b.Release(b.Limit())
	if err := b.Acquire(gone, 1); err == nil {
		t.Fatal("more was lent than there is")
	}
	if b.TryAcquire(1) {
		t.Fatal("more was lent than there is")
	}
	wants(t, s, "/metrics", 200, "\nmillrace_memory_waits_total 1\n", "\nmillrace_memory_refusals_total 2\n")
}

// With a disk that does not answer, what does not need it is told.
func TestFiguresComeWhileTheDiskHangs(t *testing.T) {
	t.Parallel()
	disk := vfs.NewFail(vfs.NewMem())
	s := started(t, on(t, disk, "offsets.topic.replication.factor", "1", "offsets.topic.num.partitions", "1"))
	b := (&bench{node: s, client: clientOf(t, s)}).on(t)
	topic := b.topic("t")
	b.produce(topic, &kgo.Record{Value: []byte("v")})
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, 0, -1)
	if err := kadm.NewClient(b.client).CommitAllOffsets(t.Context(), "g", offsets); err != nil {
		t.Fatal(err)
	}
	answer := make(chan struct{})
	release := sync.OnceFunc(func() { close(answer) })
	t.Cleanup(release) // before the node is closed
	disk.Add(&vfs.Rule{Ops: vfs.OpRead, Path: "/[ab]/t-0/*.log", Hook: func(vfs.Op, string) { <-answer }})
	const lag, age = `kafka_consumergroup_lag_sum{consumergroup="g",group="g",topic="t"} 1`, `kafka_consumergroup_lag_seconds_max{consumergroup="g",group="g",topic="t"}`
	for range 2 {
		wants(t, s, "/metrics", 200, lag)
		if _, body := ask(t, s, "/metrics"); strings.Contains(body, age) {
			t.Error("the age of a record that cannot be read is known")
		}
	}
	release()
	for {
		if _, body := ask(t, s, "/metrics"); strings.Contains(body, age) {
			return
		}
	}
}

// The coordinator waits for the disk that its log is written to, and nothing else is left out for that.
func TestFiguresComeWhileTheLogOfTheGroupsHangs(t *testing.T) {
	t.Parallel()
	disk := vfs.NewFail(vfs.NewMem())
	s := started(t, on(t, disk, "offsets.topic.replication.factor", "1", "offsets.topic.num.partitions", "1"))
	b := (&bench{node: s, client: clientOf(t, s)}).on(t)
	topic := b.topic("t")
	b.produce(topic, &kgo.Record{Value: []byte("v")})
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, 0, -1)
	commit := func() error { return kadm.NewClient(b.client).CommitAllOffsets(t.Context(), "g", offsets) }
	if err := commit(); err != nil {
		t.Fatal(err)
	}
	reached, answer := make(chan struct{}), make(chan struct{})
	reach, release := sync.OnceFunc(func() { close(reached) }), sync.OnceFunc(func() { close(answer) })
	t.Cleanup(release) // before the node is closed
	disk.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "/[ab]/__consumer_offsets-0/*.log", Hook: func(vfs.Op, string) {
		reach()
		<-answer
	}})
	committed := make(chan error, 1)
	go func() { committed <- commit() }()
	<-reached
	defer time.AfterFunc(time.Minute, release).Stop()
	const ofGroups = "kafka_consumergroup_lag_sum"
	status, body := ask(t, s, "/metrics")
	if status != 200 || !strings.Contains(body, `messagesin_total{topic="t"} 1`) || strings.Contains(body, ofGroups) {
		t.Errorf("%d %s", status, body)
	}
	if !strings.Contains(body, "\nmillrace_coordinator_metrics_incomplete 1") {
		t.Error("the page does not say that it lacks the groups")
	}
	release()
	<-committed // or refused, when it took too long
	for !strings.Contains(body, ofGroups) || !strings.Contains(body, "\nmillrace_coordinator_metrics_incomplete 0") {
		_, body = ask(t, s, "/metrics")
	}
}

// The state of the broker is told until it is gone, and none of a node that has no broker.
func TestTheStateOfABrokerThatStops(t *testing.T) {
	disk := vfs.NewFail(vfs.NewMem())
	s := started(t, on(t, disk))
	wants(t, s, "/metrics", 200, "kafka_server_kafkaserver_brokerstate 3")
	reached, goOn := make(chan struct{}), make(chan struct{})
	var once sync.Once
	disk.Add(&vfs.Rule{Path: "*.kafka_cleanshutdown*", Hook: func(vfs.Op, string) {
		once.Do(func() { close(reached) })
		<-goOn
	}})
	closed := make(chan error, 1)
	go func() { closed <- s.Close(context.Background()) }()
	<-reached
	wants(t, s, "/metrics", 200, "kafka_server_kafkaserver_brokerstate 7")
	close(goOn)
	if err := <-closed; err != nil {
		t.Error(err)
	}
	s = started(t, on(t, vfs.NewMem(), "process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:0", "controller.listener.names", "CONTROLLER", "controller.quorum.voters", "1@127.0.0.1:9093"))
	if _, body := ask(t, s, "/metrics"); strings.Contains(body, "brokerstate") {
		t.Error("a controller is told to be a broker")
	}
}

func TestFiguresOfStrimzisDashboards(t *testing.T) {
	s := started(t, on(t, vfs.NewMem(), "metrics.partitions", "true"))
	b := (&bench{node: s, client: clientOf(t, s), now: time.Now()}).on(t)
	topic := b.topic("t")
	b.produce(topic, b.aged(0))
	partition := `{partition="0",topic="` + topic + `"}`
	for name, want := range map[string]float64{
		`kafka_server_raftmetrics_current_state{current_state="leader"}`: 1,
		"kafka_server_raftmetrics_current_leader":                        float64(s.cfg.NodeID),
		"kafka_server_raftmetrics_current_vote":                          float64(s.cfg.NodeID),
		"kafka_server_raftmetrics_current_epoch":                         figure(t, s, "kafka_controller_kafkacontroller_epoch"),
		"kafka_server_raftmetrics_fetch_records_rate":                    0,
		"kafka_controller_controllerstats_uncleanleaderelections_total":  0,
		"kafka_server_replicamanager_atminisrpartitioncount":             1,
		"kafka_cluster_partition_atminisr" + partition:                   1,
		"kafka_cluster_partition_replicascount" + partition:              1,
	} {
		if got := figure(t, s, name); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	for _, name := range []string{"high_watermark", "log_end_offset", "append_records_rate", "commit_latency_avg"} {
		if got := figure(t, s, "kafka_server_raftmetrics_"+name); got <= 0 {
			t.Errorf("%s is %v", name, got)
		}
	}
	for _, name := range []string{"kafka_network_socketserver_networkprocessoravgidle_percent", "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent"} {
		if got := figure(t, s, name); got < 0 || got >= 1 {
			t.Errorf("%s is %v", name, got)
		}
	}
}

func TestALargeClusterOmitsTheSeriesOfPartitions(t *testing.T) {
	testrun.NeedsWhole(t)
	s := started(t, on(t, vfs.NewMem()))
	b := (&bench{node: s, client: clientOf(t, s)}).on(t)
	b.produce(b.topic("t"), kgo.StringRecord("v"))
	wants(t, s, "/metrics", 200, "millrace_partition_metrics_omitted 0", `kafka_topic_partition_current_offset{partition="0",topic="t"} 1`)
	if _, err := kadm.NewClient(b.client).CreateTopic(t.Context(), 2000, 1, nil, "wide"); err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, "the limit", func() bool { return figure(t, s, "millrace_partition_metrics_omitted") == 1 })
	if _, page := ask(t, s, "/metrics"); strings.Contains(page, `partition="`) || strings.Contains(page, "bytesinpersec") {
		t.Error("the series of partitions are still served")
	}
}
