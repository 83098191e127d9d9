package controller

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The decisions themselves are tested in package balance. These tests are about the facts that it gets and the records that come of it.

// farm is a cluster whose brokers send heartbeats and reports, and copy what they are given.
type farm struct {
	*cluster
	// down brokers send nothing, and mute ones no reports.
	down, mute map[int32]bool
	// foreign is what other programs use of a directory.
	foreign map[kafka.DirectoryID]int64
	factor  int16 // that the brokers ask for __consumer_offsets
	reports int
}

// Every partition is as large, and so is every disk.
const (
	farmPartition = 1 << 30
	farmDisk      = 100 << 30
)

func newFarm(t testing.TB, brokers int32, partitions int32, replicas int16) *farm {
	f := &farm{cluster: newCluster(t, 1, map[string]string{BalanceModeKey: "needed"}), factor: 3,
		down: map[int32]bool{}, mute: map[int32]bool{}, foreign: map[kafka.DirectoryID]int64{}}
	for id := range brokers {
		f.join(id+1, 1, "")
	}
	f.must(createRequest("t", partitions, replicas))
	return f
}

func (f *farm) must(request wire.Message) wire.Message {
	f.t.Helper()
	response, err := f.ask(request)
	if err != nil {
		f.t.Fatal(err)
	}
	return response
}

// setVia changes a setting of a broker, or of all, through a caller, and returns the refusal.
func (f *farm) setVia(caller Caller, resource, key, value string) string {
	change := wire.IncrementalAlterConfigsRequestConfigs{Name: key, Value: &value}
	if value == "" {
		change.ConfigOperation = opDelete
	}
	response, _, _, err := f.c.submit(caller, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{
		{ResourceType: int8(kafka.ResourceBroker), ResourceName: resource, Configs: []wire.IncrementalAlterConfigsRequestConfigs{change}}}}, 1)
	if f.deliver(); err != nil {
		return err.Error()
	}
	if r := response.(*wire.IncrementalAlterConfigsResponse).Responses[0]; r.ErrorCode != kafka.None {
		return *r.ErrorMessage
	}
	return ""
}

func (f *farm) set(resource, key, value string) {
	f.t.Helper()
	if refusal := f.setVia(Caller{}, resource, key, value); refusal != "" {
		f.t.Fatal(refusal)
	}
}

// report is what a broker has: its replicas are whole once they are in sync.
func (f *farm) report(b *metadata.Broker) *wire.ReportLoadRequest {
	r := &wire.ReportLoadRequest{BrokerID: b.ID, BrokerEpoch: b.Epoch, BytesPerSecond: 64 << 20,
		InternalTopics: []wire.ReportLoadRequestInternalTopics{{Name: "__consumer_offsets", ReplicationFactor: f.factor}}}
	size := int64(min(farmPartition, farmDisk/4/max(f.log.committed.NumPartitions(), 1)))
	for _, id := range b.LogDirs {
		d := wire.ReportLoadRequestDirectories{ID: id, TotalBytes: farmDisk, FreeBytes: farmDisk - f.foreign[id]}
		for t := range f.log.committed.Topics() {
			logs := wire.ReportLoadRequestTopics{TopicID: t.ID}
			for i, p := range t.Partitions {
				if dir, _ := p.Directory(b.ID); dir == id && slices.Contains(p.ISR, b.ID) {
					logs.Partitions = append(logs.Partitions, wire.ReportLoadRequestPartitions{PartitionIndex: int32(i), Size: size})
					d.FreeBytes -= size
				}
			}
			d.Topics = append(d.Topics, logs)
		}
		r.Directories = append(r.Directories, d)
	}
	return r
}

// beats has every broker that is up send a heartbeat, and the report that it is asked for.
func (f *farm) beats() {
	for b := range f.log.committed.Brokers() {
		if !f.down[b.ID] && f.beat(b.ID, false, false).WantsLoad && !f.mute[b.ID] {
			f.reports++
			f.must(f.report(b))
		}
	}
}

// pass lets time pass in which no replica catches up.
func (f *farm) pass(d time.Duration) {
	for end := f.now.Add(d); f.now.Before(end); {
		f.now = f.now.Add(time.Second)
		f.c.RunBalancer(f.now)
		f.deliver()
		f.beats()
		f.c.active.wakeAt = time.Time{} // the loop is not late
		f.c.Tick(f.now)
		f.c.RunBalancer(f.now)
		f.deliver()
	}
}

// catchUp has leaders take every replica into the ISR whose broker is up.
func (f *farm) catchUp() {
	image := f.log.committed
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			isr := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return image.Broker(id) == nil || image.Broker(id).Fenced })
			if p.Leader == kafka.NoNode || len(isr) == len(p.ISR) {
				continue
			}
			asked := wire.AlterPartitionRequestPartitions{PartitionIndex: int32(i), LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
			for _, id := range isr {
				asked.NewIsrWithEpochs = append(asked.NewIsrWithEpochs, wire.AlterPartitionRequestNewIsrWithEpochs{BrokerID: id, BrokerEpoch: -1})
			}
			f.must(&wire.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: image.Broker(p.Leader).Epoch,
				Topics: []wire.AlterPartitionRequestTopics{{TopicID: t.ID, Partitions: []wire.AlterPartitionRequestPartitions{asked}}}})
		}
	}
}

// work lets time pass in which replicas catch up.
func (f *farm) work(d time.Duration) {
	for range d / time.Second {
		f.pass(time.Second)
		f.catchUp()
	}
}

func (f *farm) status() *wire.ListPartitionReassignmentsResponseBalance {
	f.t.Helper()
	response, err := f.c.Handle(f.t.Context(), Caller{}, &wire.ListPartitionReassignmentsRequest{Explain: true}, 0)
	if err != nil {
		f.t.Fatal(err)
	}
	return response.(*wire.ListPartitionReassignmentsResponse).Balance
}

// moves returns the rows of the status that are in a state.
func (f *farm) moves(state int8) []moveRow {
	return slices.DeleteFunc(f.status().Moves, func(m moveRow) bool { return m.State != state })
}

// shares returns what each broker has, as id:replicas with its setting behind.
func (f *farm) shares() string {
	var all []string
	for _, b := range f.status().Brokers {
		all = append(all, fmt.Sprintf("%d:%d%s", b.BrokerID, b.Replicas, b.Setting))
	}
	return strings.Join(all, " ")
}

func (f *farm) want(shares string) {
	f.t.Helper()
	if got := f.shares(); got != shares {
		f.t.Fatalf("the brokers have %s, want %s; the status is %+v", got, shares, f.status())
	}
}

func (f *farm) reassign(partition int32, replicas []int32) kafka.ErrorCode {
	response := f.must(&wire.AlterPartitionReassignmentsRequest{AllowReplicationFactorChange: true, Topics: []wire.AlterPartitionReassignmentsRequestTopics{
		{Name: "t", Partitions: []wire.AlterPartitionReassignmentsRequestPartitions{{PartitionIndex: partition, Replicas: replicas}}}}})
	return response.(*wire.AlterPartitionReassignmentsResponse).Responses[0].Partitions[0].ErrorCode
}

func TestOnlyNewClustersAreBalanced(t *testing.T) {
	for _, test := range []struct {
		name, file string
		used       bool
		want       string
	}{
		{"a new cluster", "", false, "needed"},
		{"a new cluster whose file says off", "off", false, ""},
		{"a new cluster whose file says even", "even", false, "even"},
		{"a cluster of an earlier release, or of Kafka", "", true, ""},
		{"such a cluster whose file says needed", "needed", true, "needed"},
	} {
		k := newCluster(t, 1, nil)
		if test.used {
			k.join(1, 1, "")
		}
		if test.file != "" {
			k.static = map[string]string{BalanceModeKey: test.file}
		}
		k.boot()
		k.c.balanceNewCluster = true
		k.elect()
		k.deliver()
		if got := k.log.committed.Config(kafka.ResourceBroker, "")[BalanceModeKey]; got != test.want {
			t.Errorf("%s stores the mode %q, want %q", test.name, got, test.want)
		}
	}
}

func TestAModeInTheFileThatDoesNotActIsLogged(t *testing.T) {
	f := newFarm(t, 1, 1, 1)
	f.static[BalanceModeKey] = "off"
	if f.elect(); !strings.Contains(f.warned.String(), "cluster=needed file=off") {
		t.Errorf("the log has %q", f.warned.String())
	}
}

func TestANewBrokerIsFilledOnceItCanBeReached(t *testing.T) {
	f := newFarm(t, 3, 24, 2)
	cut := map[int32]bool{4: true}
	f.c.nodeID, f.c.probeBroker = 100, func(id int32) error {
		if cut[id] {
			return errors.New("no such host")
		}
		return nil
	}
	f.join(4, 1, "")
	f.work(20 * time.Second)
	f.want("1:16 2:16 3:16 4:0fill")
	if note := f.status().Note; !strings.Contains(note, "broker 4 is not filled") || strings.Count(f.warned.String(), "no such host") != 1 {
		t.Errorf("the note is %q, and the log has %q", note, f.warned.String())
	}
	clear(cut)
	f.work(20 * time.Second)
	if f.want("1:12 2:12 3:12 4:12"); f.status().Note != "" {
		t.Errorf("the note is still %q", f.status().Note)
	}

	cut = map[int32]bool{1: true, 2: true, 3: true, 4: true, 5: true} // a controller behind a firewall
	f.join(5, 1, "")
	if f.work(20 * time.Second); strings.Contains(f.shares(), "fill") {
		t.Errorf("the brokers have %s", f.shares())
	}
}

func TestANewBrokerIsFilledAcrossControllers(t *testing.T) {
	f := newFarm(t, 3, 24, 2)
	f.work(5 * time.Second)
	f.want("1:16 2:16 3:16")
	f.join(4, 1, "")
	f.pass(5 * time.Second)
	if moving := f.moves(wire.MoveUnderway); len(moving) != 4 || moving[0].Bytes != farmPartition || len(f.moves(wire.MovePlanned)) == 0 {
		t.Fatalf("four replicas should move, and others wait: %+v", f.status())
	}
	for range 4 {
		f.boot()
		f.elect()
		f.work(time.Second)
	}
	f.work(10 * time.Second)
	f.want("1:12 2:12 3:12 4:12")

	f.pass(5 * time.Second)
	before, end := f.reports, f.log.end
	if f.pass(3 * time.Minute); f.reports-before != 3*4 || f.log.end != end {
		t.Errorf("in three minutes of rest %d reports were sent and %d records written", f.reports-before, f.log.end-end)
	}
}

func TestNoReportIsAskedForWithoutWork(t *testing.T) {
	alone, off := newFarm(t, 1, 4, 1), newFarm(t, 3, 4, 1)
	off.set("", BalanceModeKey, "off")
	off.join(4, 1, "")
	for name, f := range map[string]*farm{"one broker": alone, "mode off": off} {
		if f.pass(5 * time.Second); f.reports > 0 || !f.c.RunBalancer(f.now).IsZero() || strings.Contains(f.shares(), "fill") {
			t.Errorf("%s: %d reports, brokers %s", name, f.reports, f.shares())
		}
	}
}

// A broker of an earlier release sends no report.
func TestWithoutReportsOnlyDrainsMove(t *testing.T) {
	f := newFarm(t, 3, 24, 2)
	f.mute[2] = true
	f.join(4, 1, "")
	f.work(reportTimeout - 5*time.Second)
	if note := f.status().Note; !strings.Contains(note, "waits for the load reports of these brokers: 2") {
		t.Errorf("the note is %q", note)
	}
	f.work(time.Minute)
	f.want("1:16 2:16 3:16 4:0fill")
	f.set("3", BalanceBrokerKey, "drain")
	f.work(20 * time.Second)
	if !strings.Contains(f.shares(), "3:0drain") || !strings.HasPrefix(f.status().Note, "only drains") {
		t.Errorf("brokers %s, note %q", f.shares(), f.status().Note)
	}
	f.mute[2] = false
	f.work(90 * time.Second)
	f.want("1:16 2:16 3:0drain 4:16")
}

func TestNothingBeginsWhileABrokerIsBrieflyAway(t *testing.T) {
	f := newFarm(t, 4, 24, 1)
	f.down[4] = true
	f.pass(5 * time.Second)
	f.join(5, 1, "")
	f.work(14 * time.Minute)
	f.want("1:6 2:6 3:6 4:6 5:0fill")
	f.work(2 * time.Minute)
	if shares := f.shares(); !strings.Contains(shares, "4:6 ") || strings.Contains(shares, "5:0") {
		t.Errorf("after 15 minutes the dead broker keeps its replicas, and the new one gets some; they have %s", shares)
	}
}

// The decision runs while others hold the lock, and what they change meanwhile wins.
func TestADecisionHoldsNoLockAndLosesToChanges(t *testing.T) {
	for name, change := range map[string]func(f *farm, partition int32){
		"a change of the ISR": func(f *farm, partition int32) {
			t := f.log.committed.Topic("t")
			p := t.Partition(partition)
			f.must(&wire.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: f.log.committed.Broker(p.Leader).Epoch, Topics: []wire.AlterPartitionRequestTopics{
				{TopicID: t.ID, Partitions: []wire.AlterPartitionRequestPartitions{{PartitionIndex: partition, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
					NewIsrWithEpochs: []wire.AlterPartitionRequestNewIsrWithEpochs{{BrokerID: p.Leader, BrokerEpoch: -1}}}}}}})
		},
		"mode off":         func(f *farm, _ int32) { f.set("", BalanceModeKey, "off") },
		"a new controller": func(f *farm, _ int32) { f.elect() },
	} {
		f := newFarm(t, 3, 24, 2)
		f.join(4, 1, "")
		f.c.RunBalancer(f.now)
		f.beats()
		r, _ := f.c.beginRound(f.now)
		f.c.mu.Lock()
		r.decide()
		f.c.mu.Unlock()
		partition := r.decision.Moves[0].At.Partition
		change(f, partition)
		f.c.endRound(r, f.now)
		if f.deliver(); f.log.committed.Topic("t").Partition(partition).HasReplica(4) {
			t.Errorf("the move has begun after %s", name)
		}
	}
}

func TestACancelledMoveStaysCancelledUnderTheNextController(t *testing.T) {
	f := newFarm(t, 3, 3, 2)
	f.set("3", BalanceBrokerKey, "drain")
	f.pass(3 * time.Second)
	partition, before := f.moves(wire.MoveUnderway)[0].PartitionIndex, f.log.committed
	if code := f.reassign(partition, nil); code != kafka.None {
		t.Fatal(code)
	}
	delta := metadata.Between(before, f.log.committed)
	for _, controller := range []string{"the same", "one that was standing by"} {
		f.work(20 * time.Second)
		if blocked := f.moves(wire.MoveBlocked); len(blocked) != 1 || blocked[0].PartitionIndex != partition || !strings.Contains(blocked[0].Why, "cancelled") {
			t.Fatalf("%s: %+v", controller, f.status())
		}
		f.boot()
		f.c.ObserveCancellations(f.log.committed, delta)
		f.elect()
	}
}

func TestAMoveByHandWins(t *testing.T) {
	f := newFarm(t, 3, 24, 1)
	f.join(4, 1, "")
	f.pass(3 * time.Second)
	move := f.moves(wire.MoveUnderway)[0]
	other := move.From%3 + 1
	f.reassign(move.PartitionIndex, []int32{other})
	f.foreign[directory(other, 1)] = farmDisk * 85 / 100 // the balancer would take back a move of its own
	f.pass(10 * time.Second)
	p := f.log.committed.Topic("t").Partition(move.PartitionIndex)
	if target := assignmentOf(p).target(); !slices.Equal(target, []int32{other}) || len(f.moves(wire.MoveByHand)) == 0 {
		t.Errorf("the target is %v, want %d: %+v", target, other, f.status())
	}
}

func TestMovesToADiskThatFillsUpAreTakenBack(t *testing.T) {
	f := newFarm(t, 3, 24, 2)
	f.join(4, 1, "")
	f.pass(3 * time.Second)
	f.foreign[directory(4, 1)] = farmDisk * 91 / 100
	f.pass(5 * time.Second)
	if !strings.HasPrefix(f.shares(), "1:16 2:16 3:16 4:0") || !strings.Contains(f.warned.String(), "cancelling") {
		t.Errorf("the brokers have %s; the log: %s", f.shares(), f.warned.String())
	}
}

func TestAFullDiskLosesItsLeadersFirst(t *testing.T) {
	f := newFarm(t, 4, 24, 2)
	f.work(3 * time.Second)
	f.foreign[directory(1, 1)] = farmDisk * 80 / 100 // with its 12 replicas 92 %
	f.must(f.report(f.log.committed.Broker(1)))      // without being asked
	f.c.RunBalancer(f.now)
	f.deliver()
	f.beat(1, false, false) // the broker hands its partitions over
	if f.status().Brokers[0].Leaders > 0 {
		t.Errorf("the broker still leads: %+v", f.status())
	}
	f.foreign[directory(1, 1)] = farmDisk*74/100 + 1<<20
	f.work(30 * time.Second)
	if !strings.HasPrefix(f.shares(), "1:0 ") {
		t.Errorf("with one replica the disk is above 75 %%; the brokers have %s", f.shares())
	}
}

// Nodes on one machine share their disk.
func TestNothingMovesWhereAllDisksAreFull(t *testing.T) {
	for _, percent := range []int64{70, 80} { // and 16 for the replicas
		f := newFarm(t, 3, 24, 2)
		for id := range int32(3) {
			f.foreign[directory(id+1, 1)] = farmDisk * percent / 100
		}
		end := f.log.end
		if f.work(time.Minute); f.log.end != end || f.status().Blocked == 0 || f.warned.Len() > 0 {
			t.Errorf("%d records; status %+v; log %s", f.log.end-end, f.status(), f.warned.String())
		}
	}
}

func TestReplicasGoToTheDirectoryWithTheMostRoom(t *testing.T) {
	f := newFarm(t, 3, 24, 2)
	f.foreign[directory(4, 1)] = 5 * farmPartition / 2
	f.join(4, 2, "")
	f.pass(3 * time.Second)
	in := map[kafka.DirectoryID]int{}
	for _, p := range f.log.committed.Topic("t").Partitions {
		if dir, has := p.Directory(4); has {
			in[dir]++
		}
	}
	if in[directory(4, 1)] != 1 || in[directory(4, 2)] != 3 {
		t.Errorf("four replicas arrive in %v", in)
	}
}

func TestInternalTopicsGetTheReplicasThatTheBrokersAskFor(t *testing.T) {
	f := newFarm(t, 1, 1, 1)
	f.must(createRequest("__consumer_offsets", 5, 1))
	f.factor = 2
	f.join(2, 1, "")
	f.join(3, 1, "")
	f.work(20 * time.Second)
	for i, p := range f.log.committed.Topic("__consumer_offsets").Partitions {
		if len(p.Replicas) != 2 {
			t.Errorf("partition %d has the replicas %v", i, p.Replicas)
		}
	}
}

func TestTheSettingsOfTheBalancerAreChecked(t *testing.T) {
	f := newFarm(t, 4, 6, 3)
	via := Caller{ViaBroker: true, Broker: 1}
	for _, test := range []struct {
		caller                        Caller
		resource, key, value, refusal string
	}{
		{Caller{}, "", BalanceModeKey, "on", "off, needed, even"},
		{Caller{}, "", balanceRateKey, "0", "at least 1"},
		{via, "1", BalanceModeKey, "off", "is set for the cluster"},
		{Caller{}, "", BalanceBrokerKey, "drain", "is set for one broker"},
		{Caller{}, nodeName(controllerNode), BalanceBrokerKey, "drain", "is set for one broker"},
		{via, "02", BalanceBrokerKey, "drain", "leading zeros"},
		{via, "2", balanceRateKey, "5", "send the configs of broker 2 to that broker"},
		{via, "9", BalanceBrokerKey, "drain", "broker 9"},
		{via, "2", BalanceBrokerKey, "drain", ""},
		{via, "3", BalanceBrokerKey, "drain", "broker 3 cannot be drained"},
	} {
		got := f.setVia(test.caller, test.resource, test.key, test.value)
		if !strings.Contains(got, test.refusal) || (got == "") != (test.refusal == "") {
			t.Errorf("%s=%s for %q: %q, want %q", test.key, test.value, test.resource, got, test.refusal)
		}
	}
	partition := slices.IndexFunc(f.log.committed.Topic("t").Partitions, func(p *metadata.Partition) bool { return !p.HasReplica(2) })
	if code := f.reassign(int32(partition), []int32{2}); code != kafka.InvalidReplicaAssignment {
		t.Errorf("a reassignment to a broker that drains: %v", code)
	}
}

func TestADrainOutlivesTheRegistration(t *testing.T) {
	f := newFarm(t, 3, 6, 2)
	f.down[3] = true
	f.must(&wire.UnregisterBrokerRequest{BrokerID: 3})
	f.set("3", BalanceBrokerKey, "drain")
	f.work(10 * time.Second)
	f.want("1:6 2:6")
	f.down[3] = false
	f.join(3, 1, "")
	f.want("1:6 2:6 3:0fill")
	f.must(&wire.UnregisterBrokerRequest{BrokerID: 3})
	if left := f.log.committed.Config(kafka.ResourceBroker, "3"); left != nil {
		t.Errorf("an unregistered broker has %v", left)
	}
}

func TestArrivalRate(t *testing.T) {
	f := newFarm(t, 3, 6, 2)
	rate := func() int64 {
		image := f.log.committed
		return AddingReplicasThrottle(image, f.c.brokerKeys, []config.Layer{
			{Source: config.SourceDynamicBroker, Values: image.Config(kafka.ResourceBroker, "1")},
			{Source: config.SourceDynamicDefaultBroker, Values: image.Config(kafka.ResourceBroker, "")}})
	}
	for _, step := range []struct {
		resource, key, value string
		want                 int64
	}{
		{"", BalanceModeKey, "even", 64 << 20}, {"", balanceRateKey, "7", 7}, {"1", balanceRateKey, "5", 5},
		{"", BalanceModeKey, "off", 1<<63 - 1}, {"2", BalanceBrokerKey, "drain", 5},
	} {
		if f.set(step.resource, step.key, step.value); rate() != step.want {
			t.Errorf("after %s=%s the rate is %d, want %d", step.key, step.value, rate(), step.want)
		}
	}
}

// BenchmarkRound is a round at 50,000 partitions while a broker is filled. locked-ns is the part for which a heartbeat may wait.
func BenchmarkRound(b *testing.B) {
	f := newFarm(b, 12, 5000, 3)
	for i := range 9 {
		f.must(createRequest(fmt.Sprint("t", i), 5000, 3))
	}
	f.join(13, 1, "")
	f.c.RunBalancer(f.now)
	f.beats()
	var locked time.Duration
	for b.Loop() {
		f.c.active.balancer.roundDue = true
		begun := time.Now()
		r, _ := f.c.beginRound(f.now)
		deciding := time.Now()
		r.decide()
		decided := time.Now()
		f.c.endRound(r, f.now)
		locked += time.Since(begun) - decided.Sub(deciding)
		b.StopTimer()
		f.deliver()
		b.StartTimer()
	}
	b.ReportMetric(float64(locked)/float64(b.N), "locked-ns/op")
}
