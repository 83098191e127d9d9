package production

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	shopUser      = "shop-app"
	connectorUser = "shop-connect"

	ordersTopic  = "shop.orders" // tiered; written by a Kafka client
	cardsTopic   = "pay.cards"   // written through the REST proxies
	billingGroup = "shop.billing"
	versionsPath = "/subjects/shop.Order/versions"
)

// topicModel is what a topic of one partition must contain.
type topicModel struct {
	values  []string
	offsets []int
	end     int
	written []time.Time // of the values up to the last call of stamp
}

func (m *topicModel) add(values ...string) {
	for _, value := range values {
		m.values, m.offsets = append(m.values, value), append(m.offsets, m.end)
		m.end++
	}
}

// stamp dates the values that were added since its last call.
func (m *topicModel) stamp(now time.Time) {
	for len(m.written) < len(m.values) {
		m.written = append(m.written, now)
	}
}

// countBefore returns the number of values that were written before a time.
func (m *topicModel) countBefore(t time.Time) int {
	count, _ := slices.BinarySearchFunc(m.written, t, time.Time.Compare)
	return count
}

// restored accounts for the control record with which a restore ends.
func (m *topicModel) restored() { m.end++ }

func (r *rehearsal) createTopics() {
	r.run(shopUser, "topic create --partitions 1 --config remote.storage.enable=true --config segment.ms=1000", ordersTopic,
		"--config", "local.retention.ms=1000")
	r.run(r.payUser, "topic create --partitions 1", cardsTopic)
}

// work does what the teams do on one day, and adds it to the model.
func (r *rehearsal) work() {
	r.day++
	r.pipeline.changeRows(r.random)

	var orders []string
	for n := range chosenLoad().minOrders + r.random.IntN(20) {
		orders = append(orders, fmt.Sprintf("order-%d-%d", r.day, n))
	}
	r.pipe(strings.Join(orders, "\n"), shopUser, "produce --registry off", ordersTopic)
	r.topics[ordersTopic].add(orders...)

	for _, proxy := range r.instances("rest-proxy") {
		card := fmt.Sprint(r.random.Uint32())
		body, err := proxy.request(r.payUser, "/topics/"+cardsTopic, `{"records":[{"value":`+card+`}]}`, http.StatusOK)
		if err != nil || !strings.Contains(body, fmt.Sprint(`"offset":`, r.topics[cardsTopic].end)) {
			r.t.Errorf("%s has not written the next offset: %v %s", proxy.name, err, body)
			continue
		}
		r.topics[cardsTopic].add(card)
	}
	for _, model := range r.topics {
		model.stamp(r.clock.now())
	}
	r.registerSchema()
}

// registerSchema retries, because registries refuse writes while they elect a leader.
func (r *rehearsal) registerSchema() {
	schema := fmt.Sprintf(`{"type":"record","name":"Order","fields":[{"name":"day%d","type":"int","default":0}]}`, r.day)
	registry := pick(r, r.instances("registry"))
	var registered struct{ ID json.Number }
	r.await("a schema is registered", func() error {
		body, err := registry.request(shopUser, versionsPath, fmt.Sprintf(`{"schema":%q}`, schema), http.StatusOK)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(body), &registered)
	})
	if other, used := r.schemas[registered.ID.String()]; used {
		r.t.Fatalf("%s got the id %s of %s", schema, registered.ID, other)
	}
	r.schemas[registered.ID.String()] = schema
}
