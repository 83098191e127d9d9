package nodetest_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server"
)

// founders are nodes that a process manager starts: each knows the cluster id and the controllers, and no directory is formatted.
type founders struct {
	t       *testing.T
	more    []string // properties
	format  server.Option
	host    string // of the controllers; it changes only while no node runs
	mu      sync.Mutex
	servers map[int]*server.Server
	disks   map[int]*server.Disk
	cancels map[int]context.CancelFunc // of starts
}

func newFounders(t *testing.T, more ...string) *founders {
	f := &founders{t: t, more: more, host: "127.0.0.1", format: server.OfCluster("a-cluster"),
		servers: make(map[int]*server.Server), disks: make(map[int]*server.Disk), cancels: make(map[int]context.CancelFunc)}
	t.Cleanup(f.stopAll)
	return f
}

func (f *founders) stopAll() {
	var closing sync.WaitGroup
	for id := range f.disks {
		closing.Go(func() { f.stop(id) })
	}
	closing.Wait()
}

func brokerAddress(id int) string { return fmt.Sprintf("127.0.0.1:%d", 9092+10*id) }

func (f *founders) dial(ctx context.Context, address string) (net.Conn, error) {
	f.mu.Lock()
	var to *server.Server
	listener := ""
	for id, s := range f.servers {
		switch address {
		case brokerAddress(id):
			to, listener = s, "PLAINTEXT"
		case fmt.Sprintf("%s:%d", f.host, 9093+10*id):
			to, listener = s, "CONTROLLER"
		}
	}
	f.mu.Unlock()
	if to == nil {
		return nil, &net.OpError{Op: "dial", Net: "memory", Err: fmt.Errorf("no node is at %s: %w", address, syscall.ECONNREFUSED)}
	}
	return to.Dial(ctx, listener) // which waits until the node takes connections
}

// start starts a node, and returns a channel with the end of its start.
func (f *founders) start(id int, replace ...string) chan error {
	f.t.Helper()
	properties := config.PropertiesOf("process.roles", "broker,controller", "node.id", fmt.Sprint(id),
		"listeners", fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CONTROLLER://%s:%d", 9092+10*id, f.host, 9093+10*id), "controller.listener.names", "CONTROLLER",
		"controller.quorum.bootstrap.servers", "127.0.0.1:9093,127.0.0.1:9103,127.0.0.1:9113", "log.dirs", "/data", "memory.budget.bytes", "67108864", "log.reserve.bytes", "0")
	for i, more := 0, append(slices.Clone(f.more), replace...); i < len(more); i += 2 {
		properties.Set(more[i], more[i+1])
	}
	cfg, err := server.NewConfig(properties)
	if err != nil {
		f.t.Fatal(err)
	}
	if f.disks[id] == nil {
		f.disks[id] = server.NewMemoryDisk()
	}
	s, err := server.New(cfg, f.format, server.WithDisk(f.disks[id]), server.WithoutSockets(), server.WithNetwork(f.dial))
	if err != nil {
		f.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	f.mu.Lock()
	f.servers[id], f.cancels[id] = s, cancel
	f.mu.Unlock()
	started := make(chan error, 1)
	go func() { started <- s.Start(ctx) }()
	return started
}

func (f *founders) stop(id int) {
	f.mu.Lock()
	s, cancel := f.servers[id], f.cancels[id]
	delete(f.servers, id)
	f.mu.Unlock()
	if s != nil {
		cancel()
		s.Close(context.Background())
	}
}

func (f *founders) wait(started ...chan error) {
	f.t.Helper()
	for _, s := range started {
		if err := <-s; err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f *founders) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.SeedBrokers("127.0.0.1:9092", "127.0.0.1:9102", "127.0.0.1:9112"), kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryTimeout(20*time.Second),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return f.dial(ctx, address) }))...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(client.Close)
	return client
}

// awaitReason waits until a node says why it is not ready.
func (f *founders) awaitReason(id int, want string) {
	f.t.Helper()
	await(f.t, want, func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return strings.Contains(strings.Join(f.servers[id].Unready(), "\n"), want)
	})
}

// TestControllersBeginACluster: nodes whose directories are empty begin a cluster when all are there, each with a vote. One whose directory
// was lost does not vote as if it had the log, and gets its vote back when it has.
func TestControllersBeginACluster(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	f := newFounders(t, "controller.quorum.auto.join.enable", "true")
	zero, two := f.start(0), f.start(2)
	f.awaitReason(0, "no answer came from 127.0.0.1:9103")
	f.awaitReason(2, "no answer came from 127.0.0.1:9103")
	f.wait(f.start(1), zero, two)
	client := f.client()
	if voters, _ := quorumOf(t, client); !slices.Equal(voters, []int32{0, 1, 2}) {
		t.Fatalf("the voters are %v", voters)
	}
	create(t, client, "before")
	old := voterDirectory(t, client, 0)

	// Of three voters one is down, and one has lost its log: the third alone must not lead.
	f.stop(0)
	f.stop(1)
	f.awaitReason(2, "the metadata quorum has no leader")
	f.disks[0] = server.NewMemoryDisk()
	zero = f.start(0)
	f.awaitReason(0, "the metadata is fetched from a controller")
	select {
	case err := <-zero:
		t.Fatalf("a node without metadata has started, although the only other one is no majority: %v", err)
	case <-time.After(1500 * time.Millisecond): // longer than an election takes
	}
	f.wait(f.start(1), zero)
	if now := voterDirectory(t, client, 0); now == old || now == [16]byte{} {
		t.Fatal("the node serves before its new directory has a vote")
	}
	f.stop(2) // the two others are a majority when both vote
	create(t, client, "after")
	await(t, "the topic from before", func() bool {
		topics, err := kadm.NewClient(client).ListTopics(t.Context())
		return err == nil && topics.Has("before")
	})
}

// TestAFormerDirectoryComesBack: a node works on another directory for a while, as after a move to another machine, and then on the one from before,
// which lacks what was written meanwhile. It neither votes nor leads by what it had.
func TestAFormerDirectoryComesBack(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	f := newFounders(t, "controller.quorum.auto.join.enable", "true", "min.insync.replicas", "2")
	f.wait(f.start(0), f.start(1), f.start(2))
	client := f.client()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 3, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	written := 0
	write := func() {
		t.Helper()
		for p := range int32(30) {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: p % 3, Value: []byte("v")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			written++
		}
	}
	inSync := func() bool {
		topics, err := admin.ListTopics(t.Context(), "t")
		whole := err == nil && len(topics["t"].Partitions) == 3
		for _, p := range topics["t"].Partitions {
			whole = whole && len(p.ISR) == 3
		}
		return whole
	}
	write()
	first := f.disks[0]
	for _, disk := range []*server.Disk{server.NewMemoryDisk(), first} {
		f.stop(0)
		f.disks[0] = disk
		f.wait(f.start(0))
		await(t, "all replicas in sync", inSync)
		write()
	}
	f.stop(2)
	reader := f.client(kgo.ConsumeTopics("t"))
	for read := 0; read < written; {
		fetches := reader.PollFetches(t.Context())
		read += fetches.NumRecords()
	}
}

// TestControllersLogInToBeginACluster: the listener of a controller asks for a login before there is metadata, too.
func TestControllersLogInToBeginACluster(t *testing.T) {
	t.Parallel()
	f := newFounders(t, "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol", "PLAIN",
		"listener.name.controller.sasl.enabled.mechanisms", "PLAIN", "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users", "User:node;User:ANONYMOUS")
	login := func(name, password string) []string {
		return []string{"listener.name.controller.plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required username="` + name + `" password="` + password + `" user_node="secret" user_other="x";`}
	}
	started := []chan error{f.start(0, login("node", "secret")...), f.start(1, login("node", "secret")...)}
	two := f.start(2, login("other", "x")...) // it gets in, and has no right to an answer
	f.awaitReason(2, "no answer came from 127.0.0.1:9093, 127.0.0.1:9103, 127.0.0.1:9113")
	f.stop(2)
	if err := <-two; err == nil {
		t.Fatal("a controller has started without an answer of the others")
	}
	f.wait(append(started, f.start(2, login("node", "secret")...))...)
	create(t, f.client(), "t")
}

// TestANodeOfAnotherCluster: what belongs to another cluster, or may be the place of a lost log, is refused and left alone.
func TestANodeOfAnotherCluster(t *testing.T) {
	start := func(disk *server.Disk, cluster string, more ...string) error {
		properties := config.PropertiesOf("process.roles", "broker,controller", "node.id", "1", "listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
			"controller.listener.names", "CONTROLLER", "log.dirs", "/data", "memory.budget.bytes", "67108864", "log.reserve.bytes", "0")
		for i := 0; i < len(more); i += 2 {
			properties.Set(more[i], more[i+1])
		}
		cfg, err := server.NewConfig(properties)
		if err != nil {
			t.Fatal(err)
		}
		s, err := server.New(cfg, server.OfCluster(cluster), server.WithDisk(disk), server.WithoutSockets())
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Start(t.Context()); err != nil {
			return err
		}
		return s.Close(t.Context())
	}
	disk := server.NewMemoryDisk()
	for _, c := range []struct {
		disk    *server.Disk
		cluster string
		more    []string
		want    string
	}{
		{disk, "one", nil, ""},
		{disk, "one", nil, ""},
		{disk, "other", nil, "/data belongs to the cluster one, not to other"},
		{disk, "one", []string{"node.id", "2"}, "/data belongs to node 1, not to node 2"},
		{disk, "one", []string{"log.dirs", "/data,/more"}, ""},
		{server.NewMemoryDisk(), "$(CLUSTER_ID)", nil, `the cluster id is "$(CLUSTER_ID)"`},
		{server.NewMemoryDisk(), "one", []string{"controller.quorum.voters", "1@127.0.0.1:9093,2@127.0.0.1:9095"}, "may replace one that was lost"},
		{server.NewMemoryDisk(), "one", []string{"controller.quorum.voters", "1@127.0.0.1:9093"}, ""},
	} {
		err := start(c.disk, c.cluster, c.more...)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("for the cluster %s with %v: %v; want %q", c.cluster, c.more, err, c.want)
		}
	}
}
