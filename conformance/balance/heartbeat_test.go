package balance

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/conformance/socket"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// played is a controller whose brokers the test plays: so many partitions cost no logs.
type played struct {
	t      *testing.T
	conn   *socket.Conn
	epochs []int64 // by broker, from 1 on
	topics []kafka.TopicID
}

const (
	playedBrokers = 12 // and one that is new
	topicSize     = 1000
)

func (p *played) call(request, response wire.Message) {
	p.t.Helper()
	if err := p.conn.Call(request, response, request.Info().MaxVersion, patience); err != nil {
		p.t.Fatal(err)
	}
}

func directoryOf(id int32) kafka.DirectoryID { return kafka.DirectoryID{0: byte(id), 15: 200} }

// join registers the next broker, with the features that the cluster has.
func (p *played) join() {
	var versions wire.ApiVersionsResponse
	const probe = "millrace-feature-probe" // the response has millrace.version too, without which a broker is refused
	if err := p.conn.Call(&wire.ApiVersionsRequest{ClientSoftwareName: probe, ClientSoftwareVersion: "1"}, &versions, 4, patience); err != nil {
		p.t.Fatal(err)
	}
	id := int32(len(p.epochs) + 1)
	request := &wire.BrokerRegistrationRequest{BrokerID: id, ClusterID: clusterID, IncarnationID: kafka.NewUUID(), LogDirs: []kafka.DirectoryID{directoryOf(id)},
		Listeners: []wire.BrokerRegistrationRequestListeners{{Name: "SSL", Host: "localhost", SecurityProtocol: 1}}} // which the controller does not watch
	for _, f := range versions.SupportedFeatures {
		request.Features = append(request.Features, wire.BrokerRegistrationRequestFeatures{Name: f.Name, MaxSupportedVersion: f.MaxVersion})
	}
	var response wire.BrokerRegistrationResponse
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if p.call(request, &response); response.ErrorCode == kafka.None {
			break
		}
		if response.ErrorCode != kafka.NotController || time.Since(begun) > patience {
			p.t.Fatalf("broker %d is not registered: %v", id, response.ErrorCode)
		}
	}
	p.epochs = append(p.epochs, response.BrokerEpoch)
	p.beat(id)
}

func (p *played) beat(id int32) *wire.BrokerHeartbeatResponse {
	var response wire.BrokerHeartbeatResponse
	p.call(&wire.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: p.epochs[id-1], CurrentMetadataOffset: p.epochs[id-1]}, &response)
	if response.ErrorCode != kafka.None || response.IsFenced {
		p.t.Fatalf("the heartbeat of broker %d: %+v", id, response)
	}
	return &response
}

func replicasOf(partition int32) []int32 {
	return []int32{partition%playedBrokers + 1, (partition+1)%playedBrokers + 1, (partition+2)%playedBrokers + 1}
}

func (p *played) createTopic() {
	one := wire.CreateTopicsRequestTopics{Name: fmt.Sprint("t", len(p.topics)), NumPartitions: -1, ReplicationFactor: -1}
	for i := range int32(topicSize) {
		one.Assignments = append(one.Assignments, wire.CreateTopicsRequestAssignments{PartitionIndex: i, BrokerIDs: replicasOf(i)})
	}
	var response wire.CreateTopicsResponse
	p.call(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{one}, TimeoutMs: 60_000}, &response)
	if code := response.Topics[0].ErrorCode; code != kafka.None {
		p.t.Fatal(code)
	}
	p.topics = append(p.topics, response.Topics[0].TopicID)
}

// report says that every replica of a broker has 20 to 120 MB.
func (p *played) report(id int32) {
	dir := wire.ReportLoadRequestDirectories{ID: directoryOf(id), TotalBytes: 10e12, FreeBytes: 9e12}
	for _, topic := range p.topics {
		logs := wire.ReportLoadRequestTopics{TopicID: topic}
		for i := range int32(topicSize) {
			if slices.Contains(replicasOf(i), id) {
				logs.Partitions = append(logs.Partitions, wire.ReportLoadRequestPartitions{PartitionIndex: i, Size: 20e6 + int64(i)*1e5, Written: 1000})
			}
		}
		dir.Topics = append(dir.Topics, logs)
	}
	request := &wire.ReportLoadRequest{BrokerID: id, BrokerEpoch: p.epochs[id-1], BytesPerSecond: 64 << 20, Directories: []wire.ReportLoadRequestDirectories{dir}}
	envelope := wire.NewEnvelopeRequest()
	envelope.RequestData = request.AppendTo(wire.AppendRequestHeader(nil, wire.RequestHeader{Key: wire.KeyReportLoad}), 0)
	envelope.RequestPrincipal = (&wire.DefaultPrincipal{Type: "User", Name: "ANONYMOUS"}).AppendTo([]byte{0, 0}, 0)
	var response wire.EnvelopeResponse
	if p.call(envelope, &response); response.ErrorCode != kafka.None {
		p.t.Fatal(response.ErrorCode)
	}
}

// beats sends heartbeats, one a millisecond, and the reports that they ask for. It returns how long each took, sorted.
func (p *played) beats(d time.Duration) (took []time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Millisecond) {
		id, begun := int32(len(took)%len(p.epochs)+1), time.Now()
		response := p.beat(id)
		if took = append(took, time.Since(begun)); response.WantsLoad {
			p.report(id)
		}
	}
	slices.Sort(took)
	return took
}

// TestNoHeartbeatWaitsForADecision: a real controller decides about a new broker again and again, and answers heartbeats meanwhile.
func TestNoHeartbeatWaitsForADecision(t *testing.T) {
	t.Parallel()
	addr := process.FreeAddr(t)
	c := &cluster{t: t, binary: program(t), nodes: map[int]*member{100: {properties: filepath.Join(t.TempDir(), "controller.properties")}}}
	c.formatAs(100, []string{"process.roles=controller", "node.id=100", "controller.quorum.voters=100@" + addr, "listeners=CONTROLLER://" + addr,
		"controller.listener.names=CONTROLLER", "log.dirs=" + t.TempDir(), "broker.session.timeout.ms=120000"})
	c.start(100)
	c.nodes[100].AwaitPort(t, addr, patience)
	conn, err := socket.Dial(addr, patience)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	p := &played{t: t, conn: conn}
	for range playedBrokers {
		p.join()
	}
	partitions := number("BALANCE_PARTITIONS", 2000)
	for range partitions / topicSize {
		p.createTopic()
	}
	p.join()

	status := func() *wire.ListPartitionReassignmentsResponseBalance {
		var response wire.ListPartitionReassignmentsResponse
		p.call(&wire.ListPartitionReassignmentsRequest{Explain: true}, &response)
		return response.Balance
	}
	took := p.beats(span())
	for begun := time.Now(); status().Planned == 0; took = p.beats(span()) {
		if time.Since(begun) > patience {
			testrun.TimedOut(t, "nothing is planned: %+v", status())
		}
	}
	longest := took[len(took)-1]
	t.Logf("%d partitions, %d moves planned: %d heartbeats took %v in the median, %v at the 99th percentile and at most %v",
		partitions, status().Planned, len(took), took[len(took)/2], took[len(took)*99/100], longest)
	if quiet() && longest > 25*time.Millisecond {
		t.Error("a heartbeat has waited about as long as a decision takes")
	}
}
