package mirror_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/registry/serde"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
)

type order struct {
	Customer string `avro:"customer"`
	Cents    int64  `avro:"cents"` // unique, so it identifies the order
}

// drill is a shop that runs in the regions of an example file. placed is the independent record of what it has done.
type drill struct {
	*world
	prefixed   bool
	registries map[*site]*schemaRegistry
	placed     []order
	billed     []int64
}

func example(t *testing.T, name string) map[string]string {
	props, err := worker.ReadFile("../docs/examples/mirror/" + name + ".properties")
	if err != nil {
		t.Fatal(err)
	}
	return props
}

// name returns what a topic of one region is called in another.
func (d *drill) name(topic string, of, in *site) string {
	if d.prefixed && of != in {
		return of.name + "." + topic
	}
	return topic
}

// orderTopics returns the topics of a region that have orders.
func (d *drill) orderTopics(in *site) (names []string) {
	for _, of := range d.sites {
		names = append(names, d.name("orders", of, in))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// serde returns that of a version of the schema. Each version has another doc, and so another id.
func (d *drill) serde(s *site, version int) *serde.Serde {
	text := fmt.Sprintf(`{"type":"record","name":"Order","doc":"version %d",`, version) +
		`"fields":[{"name":"customer","type":"string"},{"name":"cents","type":"long"}]}`
	made, err := d.registries[s].Serde(d.Context(), serde.Schema{Type: serde.Avro, Text: text})
	d.must(err)
	return made
}

func (d *drill) place(s *site, version, n int) {
	encoder := d.serde(s, version)
	var records []*kgo.Record
	for range n {
		o := order{fmt.Sprint("customer-", len(d.placed)%3), int64(len(d.placed) + 1)}
		value, err := encoder.Encode(d.Context(), "orders", o)
		d.must(err)
		d.placed, records = append(d.placed, o), append(records, &kgo.Record{Topic: "orders", Key: []byte("web"), Value: value})
	}
	produce(d.T, s.Cluster, records...)
}

// bill reads at most n orders as the group billing.
func (d *drill) bill(s *site, n int) {
	decoder := d.serde(s, 1)
	for _, topic := range d.orderTopics(s) {
		from := s.offset("billing", topic)
		for _, r := range s.records(topic) {
			if r.Offset >= from && n > 0 {
				var o order
				d.must(decoder.Decode(d.Context(), r.Value, &o))
				d.billed = append(d.billed, o.Cents)
				s.commit("billing", topic, r.Offset+1)
				n--
			}
		}
	}
}

// total runs a streams application that sums the orders by customer, through a repartition topic and a changelog.
func (d *drill) total(s *site, id string) (stop func()) {
	ctx, cancel := context.WithCancel(d.Context())
	decoder := d.serde(s, 1)
	define := func(b *streams.Builder) {
		streams.Use(b, codec.New(func(dst []byte, o order) ([]byte, error) { return decoder.Append(ctx, dst, "orders", o) },
			func(src []byte) (o order, err error) { err = decoder.Decode(ctx, src, &o); return o, err }))
		topics := d.orderTopics(s)
		orders := streams.StreamFrom[string, order](b, topics[0])
		for _, topic := range topics[1:] {
			orders = orders.Merge(streams.StreamFrom[string, order](b, topic))
		}
		customers := streams.GroupBy(orders, func(_ string, o order) string { return o.Customer })
		sums := streams.Aggregate(customers, func(_ string, o order, sum int64) int64 { return sum + o.Cents }, streams.Store("sums"))
		streams.MapValues(sums.ToStream(), func(sum int64) string { return fmt.Sprint(sum) }).To("totals")
	}
	ended := make(chan error, 1)
	go func() {
		ended <- streams.Run(ctx, define, streams.Config{ApplicationID: id, Brokers: s.Addrs(), Client: s.KafkaOpts(), Logger: d.log(), Commit: time.Second})
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			d.Error(err)
		}
	})
	d.Cleanup(stop)
	return stop
}

// check compares the totals and the bills of a region with a plain computation over some orders.
func (d *drill) check(s *site, orders []order) {
	d.Helper()
	d.bill(s, len(d.placed))
	want, got := map[string]int64{}, map[string]string{}
	var cents []int64
	for _, o := range orders {
		want[o.Customer] += o.Cents
		cents = append(cents, o.Cents)
	}
	for _, r := range s.records("totals") {
		got[string(r.Key)] = string(r.Value)
	}
	d.is("the totals in "+s.name, got, fmt.Sprint(want))
	d.is("the bills in "+s.name, slices.Sorted(slices.Values(d.billed)), fmt.Sprint(cents))
}

// Each two-way example goes through routine changes, the loss of a region, a failover and a failback, as docs/move/failover.md says.
func TestDrillOfEachTwoWayExample(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for file, regions := range map[string][2]string{"active-passive": {"primary", "standby"}, "active-active": {"eu", "us"}, "same-names": {"eu", "us"}} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d := &drill{world: newWorld(t, example(t, file)), prefixed: file == "active-active", registries: map[*site]*schemaRegistry{}}
				application := func(s *site) string { return "totals-" + s.name } // where all regions write, each has its own
				if file == "active-passive" {
					application = func(*site) string { return "totals" }
				}
				d.play(d.sites[regions[0]], d.sites[regions[1]], application)
			})
		})
	}
}

// mirrorSchemas runs the second file of an active-active layout.
func (d *drill) mirrorSchemas() {
	props := example(d.T, "schemas")
	for key, value := range d.props {
		if strings.HasSuffix(key, "bootstrap.servers") || strings.HasSuffix(key, "replication.factor") {
			props[key] = value
		}
	}
	l, err := mirror.Parse(props)
	d.must(err)
	begin(d.T, &mirror.Runner{Layout: l, Client: d.options})
}

func (d *drill) play(home, refuge *site, application func(*site) string) {
	for _, s := range d.sites {
		d.registries[s] = s.startRegistry()
		s.CreateTopic("totals", 1)
		if s == home || d.prefixed {
			s.CreateTopic("orders", 1)
			s.CreateTopic("payments", 1)
		}
	}
	d.registries[refuge].setLevel(sr.CompatBackward)
	workers, stopConnect := home.startWorker("connect")
	idle, _ := refuge.startWorker("connect")
	pay := d.feed(workers, "payments")
	home.grant(reads("billing", "orders"), reads("intern", "orders"))
	d.place(home, 1, 20)
	if d.prefixed {
		d.mirrorSchemas()
	}
	d.run()
	stopTotals := d.total(home, application(home))
	pay(5)
	d.check(home, d.placed)
	d.settle()

	d.Log("routine changes: retention, a revocation, a new schema, a replay, and a restart of the mirror that outlasts a purge")
	home.configure("orders", "retention.ms", "-1")
	home.revoke(reads("intern", "orders"))
	home.commit("billing", "orders", 0)
	d.billed = nil
	d.stop()
	d.place(home, 2, 10)
	time.Sleep(40 * time.Second)
	d.run()
	d.bill(home, 12)
	pay(5)
	d.verify()

	d.Log("the region is lost with three orders that it has not sent")
	stopTotals()
	stopConnect()
	d.settle()
	d.stop()
	sent := len(d.placed)
	d.place(home, 2, 3)
	home.KillNode(1)
	d.run()
	d.promote(refuge)
	copies := d.name("orders", home, refuge)
	d.is("retention", refuge.config(copies, "retention.ms"), "-1")
	d.is("ACLs", refuge.users(copies), "[billing]")
	stopTotals = d.total(refuge, application(refuge))
	d.place(refuge, 3, 10)
	d.settle()
	d.check(refuge, slices.Concat(d.placed[:sent], d.placed[sent+3:]))

	d.Log("the region is back")
	home.StartNode(1)
	time.Sleep(2 * time.Minute)
	d.check(refuge, d.placed)
	stopTotals()
	d.promote(home)
	home.startWorker("connect")
	d.total(home, application(home))
	d.place(home, 3, 5)
	pay(5)
	d.check(home, d.placed)
	for _, s := range d.sites {
		d.is("payments in "+s.name, len(s.records(d.name("payments", home, s))), "15")
		versions, err := d.registries[s].Client().SubjectVersions(d.Context(), "orders-value")
		d.must(err)
		d.is("schemas in "+s.name, versions, "[1 2 3]")
	}
	d.is("the second Connect cluster has connectors", idle.Busy(), "false")
	d.verify()
}
