package dial_test

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/kafkatest"
)

// road is the way to a broker, which can be closed.
type road struct {
	connect func(ctx context.Context, network, address string) (net.Conn, error)

	mu      sync.Mutex
	closed  bool
	open    []net.Conn
	refused chan struct{}
}

func (r *road) dial(ctx context.Context, network, address string) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		select {
		case r.refused <- struct{}{}:
		default:
		}
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	c, err := r.connect(ctx, network, address)
	if err == nil {
		r.open = append(r.open, c)
	}
	return c, err
}

func (r *road) set(closed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = closed
	for _, c := range r.open {
		c.Close()
	}
	r.open = nil
}

// A broker that cannot be reached is waited for until the delivery timeout, whatever retries says, as by Kafka's producer.
func TestABrokerThatIsAwayCostsNoRecord(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	p := dial.Properties{"bootstrap.servers": c.Addrs()[0], "acks": "1", "retries": "3", "linger.ms": "0", "retry.backoff.ms": "5"}
	records, options, err := dial.Producer(p)
	if err != nil {
		t.Fatal(err)
	}
	way := &road{connect: c.Dialer(), refused: make(chan struct{})}
	client, err := dial.Open(t.Context(), p, append(options, kgo.Dialer(way.dial))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	records.Start(client)
	defer records.Close()
	if err := records.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("before")}); err != nil {
		t.Fatal(err)
	}
	way.set(true)
	written := make(chan error, 1)
	records.Produce(t.Context(), &kgo.Record{Topic: "t", Value: []byte("meanwhile")}, func(_ *kgo.Record, err error) { written <- err })
	for range 40 {
		select {
		case <-way.refused:
		case err := <-written:
			t.Fatalf("given up: %v", err)
		}
	}
	way.set(false)
	if err := <-written; err != nil {
		t.Error(err)
	}
}

// Connections that break in the middle cost no record, double none and change no order, while batches are split as well.
func TestBrokenConnectionsChangeNothing(t *testing.T) {
	c := kafkatest.Start(t)
	admin := kadm.NewClient(c.Client())
	limit := "2000"
	if _, err := admin.CreateTopic(t.Context(), 2, 1, map[string]*string{"max.message.bytes": &limit}, "t"); err != nil {
		t.Fatal(err)
	}
	p := dial.Properties{"bootstrap.servers": c.Addrs()[0], "linger.ms": "0", "retry.backoff.ms": "1", "batch.size": "5000", "partitioner.class": "RoundRobinPartitioner"}
	records, options, err := dial.Producer(p)
	if err != nil {
		t.Fatal(err)
	}
	way := &road{connect: c.Dialer(), refused: make(chan struct{})}
	client, err := dial.Open(t.Context(), p, append(options, kgo.Dialer(way.dial))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	records.Start(client)
	defer records.Close()
	const n = 20_000
	acknowledged := 0
	for i := range n {
		records.Produce(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, "%040d", i)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
			acknowledged++
		})
		if i%1000 == 999 {
			way.set(false) // breaks what is open
		}
	}
	if err := records.Flush(t.Context()); err != nil || acknowledged != n {
		t.Fatalf("%d acknowledged, %v", acknowledged, err)
	}
	last, read := map[int32]int{}, 0
	consumer := c.Client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for read < n {
		fetches := consumer.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			number, _ := strconv.Atoi(string(r.Value))
			if before, ok := last[r.Partition]; ok && number != before+2 {
				t.Fatalf("partition %d has %d after %d", r.Partition, number, before)
			}
			last[r.Partition], read = number, read+1
		})
	}
}

// A server that swallows what is sent to it does not hide another that is well.
func TestOneServerOfSeveralIsEnough(t *testing.T) {
	c := kafkatest.Start(t)
	connect := c.Dialer()
	gone := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == "192.0.2.1:9092" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return connect(ctx, network, address)
	}
	p := dial.Properties{"bootstrap.servers": "192.0.2.1:9092," + c.Addrs()[0]}
	client, err := dial.Open(t.Context(), p, kgo.Dialer(gone))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(t.Context()); err != nil {
		t.Error(err)
	}
	if n := len(client.SeedBrokers()); n != 2 {
		t.Errorf("it knows %d servers afterwards", n)
	}
}

func TestTheFirstServerToRespondMayStop(t *testing.T) {
	const stopping = "127.0.0.1:1"
	c := kafkatest.Start(t)
	var dials atomic.Int32 // of the server that stops after its first connection
	rolling := func(ctx context.Context, network, address string) (net.Conn, error) {
		switch {
		case address == stopping && dials.Add(1) > 1:
			return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
		case address != stopping && dials.Load() < 2: // the other server is slower
			return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ETIMEDOUT}
		}
		return c.Dialer()(ctx, network, c.Addrs()[0])
	}
	client, err := dial.Open(t.Context(), dial.Properties{"bootstrap.servers": stopping + "," + c.Addrs()[0]}, kgo.Dialer(rolling))
	if err != nil {
		t.Fatal(err)
	}
	client.Close()
}
