package random

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const placeholder = `"__debezium_unavailable_value"`

// row has the JSON of each column.
type row map[string]json.RawMessage

func (r row) version() (v int64) {
	_ = json.Unmarshal(r["v"], &v) // an old row without it has version 0
	return v
}

// replica is a consumer that keeps a copy of each table.
type replica struct {
	*trial
	client *kgo.Client
	tables []*table
	copies map[string]*tableCopy // by topic
	marks  map[int64]int         // how often each has arrived
	reads  int                   // the records that copies have written
}

type tableCopy struct {
	*table
	rows    map[string]row   // by key
	changed map[string]int64 // the version of the last change of each key
	from    int64            // the records before this offset are forgotten
}

func newReplica(tr *trial) *replica {
	client, err := kgo.NewClient(kgo.SeedBrokers(tr.broker), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond))
	check(err)
	return &replica{trial: tr, client: client, copies: map[string]*tableCopy{}, marks: map[int64]int{}}
}

func (r *replica) topicOf(t *table) string { return r.name + "." + r.db.qualified(t.name) }

// follow creates the topic of a table, and reads it. The tables marks and docs come first.
func (r *replica) follow(t *table) {
	more := []*table{t}
	if r.tables == nil {
		more = []*table{{name: "marks"}, t, {name: "docs"}}
	}
	var topics []string
	for _, t := range more {
		topics = append(topics, r.topicOf(t))
		r.copies[r.topicOf(t)] = &tableCopy{table: t, rows: map[string]row{}, changed: map[string]int64{}}
	}
	created, err := kadm.NewClient(r.client).CreateTopics(context.Background(), 1, 1, nil, topics...)
	check(err)
	check(created.Error())
	r.client.AddConsumeTopics(topics...)
	r.tables = append(r.tables, more...)
}

func (r *replica) close() {
	topics := append(slices.Collect(maps.Keys(r.copies)), r.name)
	_, _ = kadm.NewClient(r.client).DeleteTopics(context.Background(), topics...) // it only frees memory
	r.client.Close()
}

// read applies the records that have come, or waits some time for one.
func (r *replica) read(wait time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	for _, record := range r.client.PollFetches(ctx).Records() {
		if record.Value != nil && record.Offset >= r.copies[record.Topic].from {
			r.apply(r.copies[record.Topic], r.payload(record.Key), r.payload(record.Value))
		}
	}
}

func (r *replica) payload(text []byte) []byte {
	if !r.sink || text == nil {
		return text
	}
	var withSchema struct{ Payload json.RawMessage }
	check(json.Unmarshal(text, &withSchema))
	return withSchema.Payload
}

func (r *replica) apply(c *tableCopy, key, value []byte) {
	var change struct {
		Op            string
		Before, After row
	}
	check(json.Unmarshal(value, &change))
	oldKey, newKey, version := string(key), string(key), change.After.version()
	if key == nil {
		oldKey, newKey = fmt.Sprint(change.Before.version()), fmt.Sprint(version)
	}
	if r.app.rolledBack[version] {
		fail(equal, "%s has version %d, which was rolled back", c.name, version)
	}
	if change.Op == "c" || change.Op == "u" {
		if r.exact && version <= c.changed[newKey] {
			fail(equal, "with exactly-once, %s has version %d after %d", c.name, version, c.changed[newKey])
		}
		c.changed[newKey] = version
	}
	for name, text := range change.After {
		if former := c.rows[oldKey][name]; string(text) == placeholder && former != nil && change.Op == "u" && !r.reselect {
			change.After[name] = former
		}
	}
	delete(c.rows, oldKey)
	switch change.Op {
	case "t":
		clear(c.rows)
	case "r", "c", "u":
		c.rows[newKey] = change.After
	}
	if change.Op == "r" {
		r.reads++
	}
	if c.name == "marks" {
		r.marks[version]++
	}
}

// forget drops all rows, as a consumer must after a gap. A restored slot then sends older changes again.
func (r *replica) forget() {
	ends, err := kadm.NewClient(r.client).ListEndOffsets(context.Background(), slices.Collect(maps.Keys(r.copies))...)
	check(err)
	for topic, c := range r.copies {
		c.from = ends[topic][0].Offset
		clear(c.rows)
		clear(c.changed)
	}
}

// differs returns the first difference between a table and its copy, or "".
func (r *replica) differs(t *table, want []row) string {
	got, present := map[int64]row{}, map[string]bool{}
	for _, copied := range r.copies[r.topicOf(t)].rows {
		got[copied.version()] = copied
		for _, c := range t.columns {
			present[c.name] = present[c.name] || copied[c.name] != nil
		}
	}
	count := len(got)
	for _, wanted := range want {
		version := wanted.version()
		copied := got[version]
		if copied == nil {
			return fmt.Sprintf("the topic lacks version %d; it has %d of %d rows", version, count, len(want))
		}
		delete(got, version)
		for _, c := range slices.Concat(t.key, t.columns) {
			switch {
			case version < c.since:
			case c.optional && !present[c.name]:
			case string(copied[c.name]) == placeholder && !t.wholeRows && !r.reselect:
			case !sameJSON(copied[c.name], wanted[c.name]):
				return fmt.Sprintf("%s of version %d is %.100s, and %.100q in the topic", c.name, version, wanted[c.name], copied[c.name])
			}
		}
	}
	for version := range got {
		return fmt.Sprintf("the topic still has version %d", version)
	}
	return ""
}

func sameJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	var x, y any
	integers := !bytes.ContainsAny(append(slices.Clone(a), b...), `.eE"[`) // these must not be rounded
	return !integers && json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && fmt.Sprint(x) == fmt.Sprint(y)
}

// startSink copies the first tables that have a key with Debezium's JDBC sink.
func (tr *trial) startSink() {
	target, err := tr.copies()
	check(err)
	topics := []string{tr.topics.topicOf(&table{name: "marks"})}
	for _, t := range tr.sunk() {
		topics = append(topics, tr.topics.topicOf(t))
	}
	code, answer := tr.worker.call("PUT", "/connectors/"+tr.name+"-sink/config", map[string]string{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": strings.Join(topics, ","),
		"connection.url": "jdbc:postgresql://" + target.addr + "/postgres", "connection.username": "postgres", "connection.password": "unused",
		"schema.evolution": "basic", "insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true",
		"consumer.override.isolation.level":    "read_committed",
		"consumer.override.session.timeout.ms": "6000", "consumer.override.heartbeat.interval.ms": "2000",
	})
	if code != 201 {
		fail(equal, "the sink is refused: %s", answer)
	}
}

func (tr *trial) sunk() []*table {
	return slices.DeleteFunc(slices.Clone(tr.app.tables[:2]), func(t *table) bool { return t.key == nil })
}

// compareSink compares the versions of the rows.
func (tr *trial) compareSink() {
	if !tr.sink {
		return
	}
	target, _ := tr.copies() // startSink has checked it
	copies := target.session()
	defer copies.close()
	for _, t := range tr.sunk() {
		want, err := tr.app.admin.run("SELECT v FROM " + t.name + " ORDER BY v")
		check(err)
		var got []string
		same := func() bool {
			got, _ = copies.run("SELECT v FROM " + strings.ReplaceAll(tr.topics.topicOf(t), ".", "_") + " ORDER BY v") // it may not exist yet
			return slices.Equal(got, want)
		}
		if !tr.within(patience, same) {
			fail(equal, "%s (%s) has %v, and the sink's copy %v: %s", t.name, t.definition, want, got, tr.worker.explain(tr.name+"-sink").text)
		}
	}
}
