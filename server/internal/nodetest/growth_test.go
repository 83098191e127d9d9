package nodetest_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// TestRequestsGrowInProportion sends the requests of growthRows to a cluster with n topics, groups and transactional ids, and to one
// with ten times as many. It compares the bytes that the process allocates for each row, including the work that follows the response.
// With -v it also prints processor times, which show a quadratic loop that allocates nothing.
func TestRequestsGrowInProportion(t *testing.T) {
	testrun.NeedsWhole(t)
	few := 100
	if testrun.Long() {
		few = 1_000
	}
	checkGrowth(t, few, measureGrowth, growthCost.allocatesInProportionTo)
}

// checkGrowth measures rows with few items and with ten times as many, and fails those whose larger cost is out of proportion.
func checkGrowth(t *testing.T, few int, measure func(t *testing.T, n int) []growthCost, inProportion func(large, small growthCost) bool) {
	excessGrowth := func() map[int]string {
		var small, large []growthCost
		synctest.Test(t, func(t *testing.T) { small = measure(t, few) })
		synctest.Test(t, func(t *testing.T) { large = measure(t, 10*few) })
		excess := map[int]string{}
		for i := range min(len(small), len(large)) {
			s, l := small[i], large[i]
			t.Logf("%-45s %v | %v", s.name, s, l)
			if !inProportion(l, s) {
				excess[i] = fmt.Sprintf("%s takes\n%v for %d items, and\n%v for %d", s.name, s, few, l, 10*few)
			}
		}
		return excess
	}
	// The order of goroutines adds work to some rows: it decides how many saves of a checkpoint the partitions of DeleteRecords share.
	// A quadratic loop costs the same every time, so a row fails if it is too large in every measurement.
	excess := excessGrowth()
	for again := 0; again < 3 && len(excess) > 0 && !t.Failed(); again++ {
		next := excessGrowth()
		maps.DeleteFunc(excess, func(row int, _ string) bool { return next[row] == "" })
	}
	for _, row := range slices.Sorted(maps.Keys(excess)) {
		t.Error(excess[row])
	}
}

// TestEveryRequestWithAListHasARowOfGrowth keeps a new request type from being left out.
func TestEveryRequestWithAListHasARowOfGrowth(t *testing.T) {
	for key := range wire.FirstPrivate + 100 {
		if _, exists := wire.Lookup(key); !exists {
			continue
		}
		hasRow := slices.ContainsFunc(growthRows, func(r growthRow) bool { return r.action == nil && r.key == key })
		_, exempt := growthExempt[key]
		hasList := slices.ContainsFunc(reflect.VisibleFields(reflect.TypeOf(wire.NewRequest(key)).Elem()), func(f reflect.StructField) bool {
			return f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() != reflect.Uint8
		})
		switch {
		case hasRow && exempt:
			t.Errorf("%s has a row, and is exempt too", key)
		case hasList && !hasRow && !exempt:
			t.Errorf("%s has a list: add a row to growthRows, or say in growthExempt why its lists stay short", key)
		}
	}
}

type growthCost struct {
	name    string
	objects uint64
	bytes   uint64
	cpu     time.Duration
	calls   int // of the disk or the object store; growthRows do not count them
}

func (c growthCost) String() string {
	return fmt.Sprintf("%7d objects %7d KiB %6d calls %6v", c.objects, c.bytes>>10, c.calls, c.cpu)
}

// allocatesInProportionTo compares with the cost of a tenth of the items. Slices and maps that double can take twice as much for an
// item at one size as at another. A square takes ten times as much.
func (c growthCost) allocatesInProportionTo(tenth growthCost) bool {
	return c.bytes <= 25*tenth.bytes+1<<20
}

// growthCluster is a cluster with n topics, and what the responses so far have said.
type growthCluster struct {
	*testing.T
	*kafkatest.Cluster
	n     int
	peers *peer.Pool
	ids   map[string]kafka.TopicID
	// values are the fields of the latest responses, by name, for the placeholders of later requests.
	values map[string]string
	// aftermath is how long the work that follows a row counts towards its cost.
	aftermath time.Duration
}

type dialer func(ctx context.Context, network, address string) (net.Conn, error)

func (d dialer) Dial(ctx context.Context, at peer.Endpoint) (net.Conn, error) {
	return d(ctx, "tcp", at.String())
}

// startGrowthCluster starts the brokers 1 and 2 and the controller 3. It leaves node 2 stopped, so that node 1 leads and coordinates
// everything.
func startGrowthCluster(t *testing.T, n int, options ...kafkatest.Option) *growthCluster {
	c := &growthCluster{T: t, n: n, ids: map[string]kafka.TopicID{}, aftermath: 100 * time.Millisecond}
	c.Cluster = kafkatest.Start(t, append(options, kafkatest.InMemory(), kafkatest.Brokers(2), kafkatest.Controllers(1),
		standardAuthorizer, kafkatest.Property("balance.mode", "off"),
		kafkatest.Property("offsets.topic.num.partitions", "1"), kafkatest.Property("transaction.state.log.num.partitions", "1"),
		kafkatest.Property("share.coordinator.state.topic.num.partitions", "1"),
		kafkatest.Property("share.coordinator.state.topic.replication.factor", "1"),
		kafkatest.Property("share.coordinator.state.topic.min.isr", "1"))...)
	c.StopNode(2)
	c.peers = peer.New(peer.Options{Network: dialer(c.Dialer()), Locate: func(int32) (at peer.Endpoint, ok bool) {
		_, err := fmt.Sscan(strings.Replace(c.Addrs()[0], ":", " ", 1), &at.Host, &at.Port)
		return at, err == nil
	}})
	t.Cleanup(func() { c.peers.Close() })
	for keyType := range int8(3) { // creates the topics of the coordinators
		keys := []string{"g:" + kafka.NewUUID().String() + ":0"}
		c.call(&wire.FindCoordinatorRequest{KeyType: keyType, CoordinatorKeys: keys})
	}
	time.Sleep(time.Second)
	c.values = map[string]string{"batch": batchOfNow()}
	return c
}

// batchOfNow returns a batch of one record with the current time, as it is written in the text of a row.
func batchOfNow() string {
	batch := record.NewBuilder(record.NewBuilderOptions())
	batch.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
	return base64.StdEncoding.EncodeToString(batch.Build(nil))
}

func measureGrowth(t *testing.T, n int) (costs []growthCost) {
	c := startGrowthCluster(t, n, kafkatest.Property("super.users", "User:ANONYMOUS"))
	for _, row := range growthRows {
		costs = append(costs, c.run(row))
	}
	return costs
}

// run performs a row, and returns its cost.
func (c *growthCluster) run(row growthRow) growthCost {
	requests := c.requests(row)
	var responses []wire.Message
	cost := costOf(func() {
		if row.action != nil {
			row.action(c)
		}
		for _, request := range requests {
			responses = append(responses, c.call(request))
		}
		time.Sleep(c.aftermath)
	})
	if cost.name = row.text; row.action == nil {
		cost.name = row.key.String()
	}
	for _, response := range responses {
		c.learn(response)
		if code := otherCode(reflect.ValueOf(response), row.allows); code != kafka.None {
			c.Fatalf("%s with %d items is answered with %v: %s", cost.name, c.n, code, row.text)
		}
	}
	return cost
}

func costOf(f func()) growthCost {
	read := func() growthCost {
		synctest.Wait()
		var memory runtime.MemStats
		var usage syscall.Rusage
		runtime.ReadMemStats(&memory)
		syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
		return growthCost{objects: memory.Mallocs, bytes: memory.TotalAlloc, cpu: time.Duration(usage.Utime.Nano() + usage.Stime.Nano())}
	}
	before := read()
	f()
	after := read()
	return growthCost{
		objects: after.objects - before.objects,
		bytes:   after.bytes - before.bytes,
		cpu:     (after.cpu - before.cpu).Round(time.Millisecond),
	}
}

func (c *growthCluster) call(request wire.Message) wire.Message {
	response, err := c.peers.Call(c.Context(), 1, peer.Requests, request)
	if err != nil {
		c.Fatalf("%s: %v", request.Info().Name, err)
	}
	return response
}

var repeatedPart = regexp.MustCompile(`(?s)<<.*?>>`)

// requests expands the text of a row.
func (c *growthCluster) requests(row growthRow) (requests []wire.Message) {
	if row.action != nil {
		return nil
	}
	each := func(text string, first, step int) (texts []string) {
		for i := first; i < c.n; i += step {
			name := fmt.Sprintf("t%05d", i)
			texts = append(texts, strings.NewReplacer("$name", name, "$id", c.ids[name].String()).Replace(text))
		}
		return texts
	}
	var texts []string
	for i := range row.requests {
		texts = append(texts, repeatedPart.ReplaceAllStringFunc(row.text, func(part string) string {
			return strings.Join(each(part[2:len(part)-2], i, row.requests), ",")
		}))
	}
	if strings.Contains(texts[0], "$name") {
		texts = each(texts[0], 0, 1)
	}
	for _, text := range texts {
		request := wire.NewRequest(row.key)
		request.SetDefaults()
		text = os.Expand("{"+text+"}", func(field string) string { return c.values[field] })
		decoder := json.NewDecoder(bytes.NewBufferString(text))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(request); err != nil {
			c.Fatalf("%s: %v: %s", row.key, err, row.text)
		}
		requests = append(requests, request)
	}
	return requests
}

// learn keeps the ids of new topics, and the numbers and strings at the top of a response.
func (c *growthCluster) learn(response wire.Message) {
	if created, ok := response.(*wire.CreateTopicsResponse); ok {
		for _, topic := range created.Topics {
			c.ids[topic.Name] = topic.TopicID
		}
	}
	for field, value := range reflect.ValueOf(response).Elem().Fields() {
		if value = reflect.Indirect(value); value.CanInt() || value.Kind() == reflect.String {
			c.values[field.Name] = fmt.Sprint(value)
		}
	}
}

// otherCode returns the first error code anywhere in a response that is not the allowed one.
func otherCode(v reflect.Value, allowed kafka.ErrorCode) kafka.ErrorCode {
	var parts []reflect.Value
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			parts = append(parts, field)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for _, element := range v.Seq2() {
			parts = append(parts, element)
		}
	case v.IsValid() && v.Type() == reflect.TypeFor[kafka.ErrorCode]() && v.Int() != int64(allowed):
		return kafka.ErrorCode(v.Int())
	}
	for _, part := range parts {
		if code := otherCode(part, allowed); code != kafka.None {
			return code
		}
	}
	return kafka.None
}

// awaitISR waits until every topic has so many replicas in sync.
func (c *growthCluster) awaitISR(replicas int) {
	for range 30 {
		time.Sleep(time.Second)
		topics := c.call(&wire.MetadataRequest{}).(*wire.MetadataResponse).Topics
		if !slices.ContainsFunc(topics, func(t wire.MetadataResponseTopics) bool {
			return !t.IsInternal && len(t.Partitions[0].IsrNodes) != replicas
		}) {
			return
		}
	}
	c.Fatalf("not all topics have %d replicas in sync", replicas)
}
