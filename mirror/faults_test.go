package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// links are the connections of one mirror process. A cut link refuses new ones, and ends those that are open.
type links struct {
	mu   sync.Mutex
	cut  map[string]bool // by region
	open map[string][]net.Conn
}

func (l *links) set(region string, cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut[region] = cut; cut {
		for _, c := range l.open[region] {
			c.Close()
		}
		delete(l.open, region)
	}
}

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

func (l *links) dial(region string, connect dialer) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		l.mu.Lock()
		cut := l.cut[region]
		l.mu.Unlock()
		if cut {
			return nil, errors.New("the link is cut")
		}
		c, err := connect(ctx, network, address)
		if err == nil {
			l.mu.Lock()
			l.open[region] = append(l.open[region], c)
			l.mu.Unlock()
		}
		return c, err
	}
}

// Regions write to one topic, while mirrors and nodes are killed and cut off from each other: in the end each region has each record once.
// MIRROR_SECONDS says for how long, MIRROR_SEED makes another run.
func TestRegionsThroughFaults(t *testing.T) {
	longRun(t)
	seconds, _ := strconv.Atoi(os.Getenv("MIRROR_SECONDS"))
	seed, _ := strconv.ParseUint(os.Getenv("MIRROR_SEED"), 10, 64)
	for _, names := range [][]string{{"A", "B"}, {"A", "B", "C"}} {
		t.Run(fmt.Sprint(len(names), " regions"), func(t *testing.T) {
			t.Parallel()
			throughFaults(t, names, time.Duration(max(seconds, 6))*time.Second, seed)
		})
	}
}

// longRun leaves a test that takes long to .ci/run.
func longRun(t *testing.T) {
	testrun.NeedsVariable(t, "MIRROR_SECONDS")
}

func throughFaults(t *testing.T, names []string, length time.Duration, seed uint64) {
	props := map[string]string{"clusters": strings.Join(names, ","), "provenance.header.enable": "true", "replication.factor": "1", "offset.storage.replication.factor": "1", "emit.checkpoints.enabled": "false"}
	brokers := map[string]int{"A": 3, "B": 1, "C": 1}
	clusters := map[string]*kafkatest.Cluster{}
	regionOf := map[string]string{} // by bootstrap.servers
	for _, name := range names {
		c := kafkatest.Start(t, kafkatest.Brokers(brokers[name]))
		c.CreateTopic("orders", 2)
		clusters[name] = c
		props[name+".bootstrap.servers"] = strings.Join(c.Addrs(), ",")
		regionOf[props[name+".bootstrap.servers"]] = name
		props[name+".consumer.fetch.max.wait.ms"] = "100"
		for _, other := range names {
			if other != name {
				props[name+"->"+other+".enabled"] = "true"
			}
		}
	}
	l, err := mirror.Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	// process is a mirror that writes to one region.
	type process struct {
		links *links
		kill  func()
	}
	start := func(target string) process {
		p := process{links: &links{cut: map[string]bool{}, open: map[string][]net.Conn{}}}
		r := mirror.Runner{Layout: l, Targets: []string{target}, Log: slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn})),
			Client: func(props map[string]string) ([]kgo.Opt, error) {
				opts, err := plain(props)
				dial := p.links.dial(regionOf[props["bootstrap.servers"]], new(net.Dialer).DialContext)
				return append(opts, kgo.Dialer(dial), kgo.RetryTimeout(5*time.Second)), err
			}}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- r.Run(ctx) }()
		p.kill = func() { // as kill -9: nobody hears of it
			for _, name := range names {
				p.links.set(name, true)
			}
			cancel()
			<-ended
		}
		return p
	}
	mirrors := map[string]process{}
	for _, name := range names {
		mirrors[name] = start(name)
	}
	defer func() {
		for _, p := range mirrors {
			p.kill()
		}
	}()

	var writers sync.WaitGroup
	writing, stopWriting := context.WithCancel(t.Context())
	defer stopWriting()
	var total atomic.Int64
	for _, name := range names {
		client := clusters[name].Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		writers.Go(func() {
			for i := 0; writing.Err() == nil; i++ {
				err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: int32(i % 2), Value: fmt.Append(nil, name, " ", i)}).FirstErr()
				if err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
				total.Add(1)
				time.Sleep(2 * time.Millisecond) // a steady load, not all that the machine can do
			}
		})
	}

	r := rand.New(rand.NewPCG(seed, uint64(len(names))))
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(time.Duration(r.IntN(400)) * time.Millisecond) {
		a, b := names[r.IntN(len(names))], names[r.IntN(len(names))]
		switch n := r.IntN(10); {
		case n < 5:
			mirrors[a].links.set(b, true)
		case n < 8:
			for _, name := range names {
				mirrors[a].links.set(name, false)
			}
		case n == 8:
			mirrors[a].kill()
			mirrors[a] = start(a)
		default:
			id := 1 + r.IntN(brokers[b])
			clusters[b].KillNode(id)
			time.Sleep(time.Duration(r.IntN(500)) * time.Millisecond)
			clusters[b].StartNode(id)
		}
	}
	for _, p := range mirrors {
		for _, name := range names {
			p.links.set(name, false)
		}
	}
	stopWriting()
	writers.Wait()
	want := int(total.Load())
	for _, name := range names {
		seen := map[string]int{}
		client := clusters[name].Client(kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
		ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
		count := 0
		for len(seen) < want && ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++; count++ })
		}
		cancel()
		more, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond) // does one come twice?
		client.PollFetches(more).EachRecord(func(*kgo.Record) { count++ })
		cancel()
		if len(seen) != want || count != want {
			t.Errorf("%s has %d records, %d of them different, and %d were written", name, count, len(seen), want)
		}
	}
	t.Logf("%d records in %d regions", want, len(names))
}
