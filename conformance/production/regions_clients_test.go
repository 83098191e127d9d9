package production

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/client"
	"github.com/millrace-io/millrace/streams"
)

const (
	salesTopic  = "shop.sales" // the key is unique, and the value is a product
	totalsTopic = "shop.totals"
	counterID   = "shop-streams.count"
)

// movingClients are the applications that fail over, with the model of what they have done: a producer, a consumer group that is
// always behind, and an exactly-once application that counts the sales of each product.
type movingClients struct {
	t           *testing.T
	sold        []string // the keys of the acknowledged records
	totals      map[string]int
	billed      []string // the keys that billingGroup has read
	schemas     map[string]string
	stopCounter func()
}

func newMovingClients(r *region) *movingClients {
	r.run(shopUser, "topic create --partitions 3", salesTopic)
	r.run(shopUser, "topic create --partitions", fmt.Sprint(paymentPartitions), paymentsTopic)
	r.run(shopUser, "topic create --partitions 3 --config cleanup.policy=compact", totalsTopic)
	return &movingClients{t: r.t, totals: map[string]int{}, schemas: map[string]string{}}
}

// forDrill returns clients whose work is discarded.
func (c *movingClients) forDrill() *movingClients {
	return &movingClients{t: c.t, sold: slices.Clone(c.sold), totals: maps.Clone(c.totals), billed: slices.Clone(c.billed),
		schemas: maps.Clone(c.schemas)}
}

// countSales also counts the payments, so that it has transactions in flight when a region is lost.
func countSales(b *streams.Builder) {
	input := streams.StreamFrom[string, string](b, salesTopic).Merge(streams.StreamFrom[string, string](b, paymentsTopic))
	byProduct := streams.GroupBy(input, func(_, product string) string { return product }, streams.Topic("by-product"))
	streams.MapValues(byProduct.Count(streams.Store("totals")).ToStream(), func(n int64) string { return fmt.Sprint(n) }).To(totalsTopic)
}

func (c *movingClients) startCounter(r *region) {
	config := streams.Config{
		ApplicationID: counterID, Brokers: r.brokers(), Client: must(client.Options(r.clientProperties(shopUser))),
		StateDir: r.stateDir, Guarantee: streams.ExactlyOnce, Commit: 500 * time.Millisecond,
		Logger: slog.New(slog.NewTextHandler(c.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := streams.Run(ctx, countSales, config); err != nil && c.t.Context().Err() == nil {
			c.t.Errorf("the counter has failed in %s: %v", r.name, err)
		}
	})
	c.stopCounter = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(c.stopCounter)
}

// sell writes records one at a time, so that they span several transactions of the counter.
func (c *movingClients) sell(r *region, count int) {
	producer := r.connect(shopUser)
	defer producer.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	for range count {
		key, product := fmt.Sprint(r.name, "-", len(c.sold)), fmt.Sprint("product-", len(c.sold)%7)
		if len(c.sold)%7 == 0 {
			product = "only-in-" + r.name // the other region never overwrites what a drill has counted of it
		}
		require(c.t, producer.ProduceSync(ctx, &kgo.Record{Topic: salesTopic, Key: []byte(key), Value: []byte(product)}).FirstErr())
		c.sold = append(c.sold, key)
		c.totals[product]++
	}
}

// stopWithBacklog stops the counter while records arrive.
func (c *movingClients) stopWithBacklog(r *region) {
	c.sell(r, 60)
	c.stopCounter()
	c.sell(r, 10)
}

// work checks that the clients have continued exactly where they stopped, and leaves unread records for the group.
func (c *movingClients) work(r *region) {
	const unread = 14
	c.sell(r, 21)
	c.billed = append(c.billed, r.committed(salesTopic, `%k\n`, "--group", billingGroup, "--count", fmt.Sprint(len(c.sold)-len(c.billed)))...)
	requireSameItems(c.t, billingGroup+" in "+r.name, c.billed, c.sold)
	c.sell(r, unread)
	requireSameItems(c.t, salesTopic+" in "+r.name, r.committed(salesTopic, `%k\n`), c.sold)
	c.checkTotals(r)
	c.addSchema(r)
	c.checkRegistries(r)
}

// committed returns the records of a topic, in a format without spaces.
func (r *region) committed(topic, format string, flags ...string) []string {
	return strings.Fields(r.run(shopUser, "consume --registry off --isolation read_committed --format "+format+" "+topic, flags...))
}

func requireSameItems(t *testing.T, what string, got, want []string) {
	t.Helper()
	surplus := map[string]int{}
	for _, item := range got {
		surplus[item]++
	}
	for _, item := range want {
		surplus[item]--
	}
	maps.DeleteFunc(surplus, func(_ string, n int) bool { return n == 0 })
	if len(surplus) > 0 {
		require(t, fmt.Errorf("%s has too many (+) or too few (-) of these: %+v", what, surplus))
	}
}

// checkTotals does not report a timeout as one, because it may be a loss.
func (c *movingClients) checkTotals(r *region) {
	got, tooHigh := map[string]int{}, false
	r.commits(totalsTopic).until(r.ctx, func() bool {
		for _, record := range r.committed(totalsTopic, `%k=%v\n`) {
			product, total, _ := strings.Cut(record, "=")
			if product == paymentProduct {
				continue // the runbooks promise no exact result for the input that is in flight at an unplanned failover
			}
			got[product] = must(strconv.Atoi(total))
			tooHigh = tooHigh || got[product] > c.totals[product]
		}
		return tooHigh || maps.Equal(got, c.totals)
	})
	if tooHigh || !maps.Equal(got, c.totals) {
		c.t.Errorf("the totals in %s are\n%v\nwant\n%v", r.name, got, c.totals)
	}
}

func (c *movingClients) addSchema(r *region) {
	schema := fmt.Sprintf(`{"type":"record","name":"Order","fields":[{"name":"%s%d","type":"int","default":0}]}`, r.name, len(c.sold))
	var registered struct{ ID json.Number }
	r.await("a schema is registered in "+r.name, func() error {
		body, err := r.instances("registry")[0].request(shopUser, versionsPath, fmt.Sprintf(`{"schema":%q}`, schema), http.StatusOK)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(body), &registered)
	})
	if other, used := c.schemas[registered.ID.String()]; used {
		c.t.Errorf("%s got the id %s of %s", schema, registered.ID, other)
	}
	c.schemas[registered.ID.String()] = schema
}

func (c *movingClients) checkRegistries(r *region) { c.awaitRegistries(r, nil) }

// awaitRegistries fails at once at a wrong schema. Only those that a drill has just discarded get time to disappear, because a registry
// reads its topic again after it has noticed the truncation.
func (c *movingClients) awaitRegistries(r *region, discarded map[string]string) {
	for _, registry := range r.instances("registry") {
		for id, want := range c.schemas {
			r.await(registry.name+" has schema "+id, func() error {
				got, err := registry.request(shopUser, "/schemas/ids/"+id+"/schema", "", http.StatusOK)
				got = strings.TrimSpace(got)
				if err != nil || got == want {
					return err
				}
				if got == "" || got != discarded[id] {
					c.t.Fatalf("%s has a wrong schema: %s with the id %s; want %s", registry.name, got, id, want)
				}
				return fmt.Errorf("it still has %s of the drill", got)
			})
		}
	}
}
