package bundle

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/bundleproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/metrics"
	"github.com/millrace-io/millrace/internal/system/profile"
)

// node is a broker or a voter, as summary.json has it.
type node struct {
	ID      int32     `json:"id"`
	Broker  bool      `json:"broker"`
	Voter   bool      `json:"voter"`
	Fenced  bool      `json:"fenced"`
	Address string    `json:"address,omitempty"` // for clients
	Version string    `json:"version,omitempty"` // Apache Kafka does not tell it
	Started time.Time `json:"started,omitzero"`
	// local is a loopback address at which the user has named the node; "" for none.
	local string
}

func (n *node) setProcess(p wire.DescribeClusterResponseProcesses) {
	if p.NodeID == n.ID && p.Version != "" {
		n.Version = p.Version
		n.Started = time.UnixMilli(p.StartedMs).UTC()
	}
}

type nodeSet map[int32]*node

func (s nodeSet) get(id int32) *node {
	if s[id] == nil {
		s[id] = &node{ID: id}
	}
	return s[id]
}

func (s nodeSet) sorted() []*node {
	return slices.SortedFunc(maps.Values(s), func(a, b *node) int { return cmp.Compare(a.ID, b.ID) })
}

// cpuTime is how long the CPU of each node is profiled.
var cpuTime = 5 * time.Second

const (
	// nodesAtOnce bounds the memory: the metrics of a node with many topics have megabytes.
	nodesAtOnce = 12
	// maxMetrics bounds the unpacked metrics of one node.
	maxMetrics = 256 << 20
)

var (
	errUnsupported = errors.New("nodes of Apache Kafka and of earlier releases do not give these out")
	errNoAddress   = errors.New("the cluster names no address of it")
	errNoRelay     = errors.New("no broker has answered that could ask it")
	errBadResponse = errors.New("the answer cannot be read")
	profilesOrder  = []profile.Kind{profile.Stacks, profile.Goroutines, profile.Heap, profile.CPU}
)

// addNodes queries each broker at its own address, including fenced brokers. Then a broker that has responded relays the requests to the
// remaining voters: controllers, and nodes whose broker is not serving, for example because it hangs at startup.
func (b *Bundle) addNodes(ctx context.Context, client *kgo.Client, nodes []*node) {
	findLocal(ctx, client, nodes)
	unreached := make([]error, len(nodes))
	eachAtOnce(nodes, func(i int, n *node) {
		unreached[i] = errNoAddress
		if n.Address != "" {
			unreached[i] = b.addNode(ctx, client, n, n)
		}
	})
	var relay *node
	for i, n := range nodes {
		if unreached[i] == nil && (relay == nil || relay.Fenced) {
			relay = n
		}
	}
	eachAtOnce(nodes, func(i int, n *node) {
		err := unreached[i]
		if err != nil && n.Voter {
			relayed := errNoRelay
			if relay != nil {
				relayed = b.addNode(ctx, client, n, relay)
			}
			if relayed == nil && n.Broker {
				b.lacks(n, "an answer to clients", err)
			}
			if relayed == nil || n.Address == "" {
				err = relayed
			}
		}
		if err != nil {
			b.lacks(n, everything, err)
		}
	})
}

// findLocal notes the nodes that the bootstrap servers name by a loopback address. A node without logins gives profiles only there.
func findLocal(ctx context.Context, client *kgo.Client, nodes []*node) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	seeds, _ := client.OptValue(kgo.SeedBrokers).([]string)
	for _, seed := range seeds {
		host, _, _ := net.SplitHostPort(seed)
		advertised := slices.ContainsFunc(nodes, func(n *node) bool { return n.Address == seed })
		if advertised || host != "localhost" && !net.ParseIP(host).IsLoopback() {
			continue
		}
		own, err := clientAt(client, seed)
		if err != nil {
			continue
		}
		r, _ := moves.DescribeCluster(ctx, own.SeedBrokers()[0], wire.DescribeClusterRequest{Processes: true})
		own.Close()
		for _, n := range nodes {
			if len(r.Processes) > 0 && r.Processes[0].NodeID == n.ID { // the first one is the broker that answers
				n.local = seed
			}
		}
	}
}

// clientAt returns a client like another, whose only seed is an address.
func clientAt(like *kgo.Client, address string) (*kgo.Client, error) {
	return transport.NewClient(append(slices.Clone(like.Opts()), kgo.SeedBrokers(address), kgo.RequestTimeoutOverhead(2*requestTimeout+cpuTime))...)
}

func eachAtOnce(nodes []*node, do func(int, *node)) {
	slots := make(chan struct{}, nodesAtOnce)
	var all sync.WaitGroup
	for i, n := range nodes {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			do(i, n)
		})
	}
	all.Wait()
}

// visit collects the diagnostics of one node, through the connection to a broker.
type visit struct {
	*Bundle
	node   *node
	broker *kgo.Broker
}

// addNode asks a node through a broker, which may be the node itself. It returns an error if the node does not answer at all.
// Each node gets a connection of its own, since a broker answers the requests of a connection one after the other.
func (b *Bundle) addNode(ctx context.Context, client *kgo.Client, n, through *node) error {
	own, err := clientAt(client, cmp.Or(through.local, through.Address))
	if err != nil {
		return err
	}
	defer own.Close()
	v := visit{b, n, own.SeedBrokers()[0]}
	greet, readSettings := v.greetBroker, v.brokerSettings
	if through != n {
		greet, readSettings = v.greetVoter, v.voterSettings
	}
	if err := greet(ctx); err != nil {
		return err
	}
	if entries, err := readSettings(ctx); err != nil {
		b.lacks(n, "settings", err)
	} else {
		b.addJSON(v.path("settings.json"), settingsOf(entries))
	}
	for _, kind := range profilesOrder { // before the metrics, which may wait for what hangs
		v.addProfile(ctx, kind)
	}
	if err := v.addMetrics(ctx); err != nil {
		b.lacks(n, "metrics", err)
	}
	return nil
}

func (v visit) path(name string) string { return fmt.Sprintf("nodes/%d/%s", v.node.ID, name) }

// greetBroker returns an error if the broker does not answer, and notes its version.
func (v visit) greetBroker(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := moves.DescribeCluster(ctx, v.broker, wire.DescribeClusterRequest{Processes: true})
	for _, p := range r.Processes {
		v.node.setProcess(p)
	}
	if kafkaerr.Unsupported(err) {
		return nil
	}
	return err
}

// greetVoter returns an error if the voter does not answer, or cannot be asked. A refusal is an answer.
func (v visit) greetVoter(ctx context.Context) error {
	response, err := v.query(ctx, bundleproto.Settings, 0)
	if err == nil && response.ErrorCode == kafka.BrokerNotAvailable {
		return kafkaerr.Code(int16(response.ErrorCode), response.ErrorMessage)
	}
	if err == errUnsupported {
		return errors.New("brokers of Apache Kafka and of earlier releases pass no questions on to controllers")
	}
	return err
}

func (v visit) query(ctx context.Context, kind string, duration time.Duration) (*wire.DescribeClusterResponseInspection, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+duration)
	defer cancel()
	request := &wire.DescribeClusterRequestInspect{NodeID: v.node.ID, Kind: kind, DurationMs: int32(duration.Milliseconds())}
	r, err := moves.DescribeCluster(ctx, v.broker, wire.DescribeClusterRequest{Inspect: request})
	if kafkaerr.Unsupported(err) || err == nil && (r.Inspection == nil || r.Inspection.ErrorCode == kafka.UnsupportedVersion) {
		return nil, errUnsupported
	}
	return r.Inspection, err
}

func (v visit) inspect(ctx context.Context, kind string, duration time.Duration) ([]byte, error) {
	response, err := v.query(ctx, kind, duration)
	if err != nil {
		return nil, err
	}
	return response.Data, kafkaerr.Code(int16(response.ErrorCode), response.ErrorMessage)
}

func (v visit) brokerSettings(ctx context.Context) (configs.Entries, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return configs.Query{Kind: configs.Broker}.Of(ctx, v.broker, strconv.Itoa(int(v.node.ID)))
}

func (v visit) voterSettings(ctx context.Context) (configs.Entries, error) {
	data, err := v.inspect(ctx, bundleproto.Settings, 0)
	if err != nil {
		return nil, err
	}
	response := kmsg.DescribeConfigsResponse{Version: bundleproto.SettingsVersion}
	if response.ReadFrom(data) != nil || len(response.Resources) != 1 {
		return nil, errBadResponse
	}
	own := response.Resources[0]
	return own.Configs, kafkaerr.Code(own.ErrorCode, own.ErrorMessage)
}

func (v visit) addProfile(ctx context.Context, kind profile.Kind) {
	var duration time.Duration
	name := string(kind) + ".pprof"
	switch kind {
	case profile.CPU:
		duration = cpuTime
	case profile.Stacks:
		name = "stacks.txt"
	}
	data, err := v.inspect(ctx, string(kind), duration)
	if err != nil {
		v.lacks(v.node, name, err)
		return
	}
	v.add(v.path(name), data)
}

func (v visit) addMetrics(ctx context.Context) error {
	packed, err := v.inspect(ctx, bundleproto.Metrics, 0)
	if err != nil {
		return err
	}
	page, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return errBadResponse
	}
	bounded := &io.LimitedReader{R: page, N: maxMetrics}
	var kept bytes.Buffer
	dropped, err := metrics.Filter(&kept, bounded, func(label string) bool { return allowedLabels[label] })
	switch {
	case bounded.N == 0:
		return fmt.Errorf("they have more than %d MiB", maxMetrics>>20)
	case err != nil: // its text quotes the page
		return errBadResponse
	case dropped > 0:
		v.lacks(v.node, "some metrics", fmt.Errorf("%d samples have a label that this release does not know to be harmless", dropped))
	}
	v.add(v.path("metrics.txt"), kept.Bytes())
	return nil
}
