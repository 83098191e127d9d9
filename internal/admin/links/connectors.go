package links

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Partitions are copied independently, so the small topic with the offsets of source connectors can overtake their records. After a
// forced promotion such a connector continues after records that this cluster does not have.

// sourceConnectors is what the topics of Connect say about source connectors.
type sourceConnectors struct {
	mu      sync.Mutex
	offsets map[string]storedOffset // the newest of each connector
	topics  map[string][]string     // that each has written (KIP-558)
}

type storedOffset struct {
	at    time.Time
	store string // the topic that has it
}

// workerStatePrefix begins the names under which Millrace's workers store their own state among the offsets.
const workerStatePrefix = "__millrace."

// add takes in a record. It returns false unless the key is one of Connect's offset or status topics.
func (c *sourceConnectors) add(store string, r record.Record) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if rest, is := strings.CutPrefix(string(r.Key), "status-topic-"); is {
		topic, connector, _ := strings.Cut(rest, ":connector-")
		c.topics[connector] = append(c.topics[connector], topic)
	}
	if bytes.HasPrefix(r.Key, []byte("status-")) {
		return true
	}
	connector := connectorOfOffset(r.Key)
	if strings.HasPrefix(connector, workerStatePrefix) {
		return true
	}
	if at := time.UnixMilli(r.Timestamp); connector != "" && r.Value != nil && at.After(c.offsets[connector].at) {
		c.offsets[connector] = storedOffset{at, store}
	}
	return connector != ""
}

// connectorOfOffset returns the name in a key of the form ["connector",{partition}], which old workers wrap in an envelope, or "".
func connectorOfOffset(key []byte) (name string) {
	var envelope struct{ Payload []json.RawMessage }
	if json.Unmarshal(key, &envelope.Payload) != nil && json.Unmarshal(key, &envelope) != nil {
		return ""
	}
	parts := envelope.Payload
	if len(parts) != 2 || (parts[1][0] != '{' && string(parts[1]) != "null") || json.Unmarshal(parts[0], &name) != nil {
		return ""
	}
	return name
}

// lagTolerance is how much the times of two complete copies differ, because their fetches wait independently.
const lagTolerance = 2 * time.Second

// overtaken returns the topics of a connector whose copies were last caught up before it stored its newest offset, so that they may lack
// records before that offset. If Connect does not track its topics, any topic may be the connector's.
func (c *sourceConnectors) overtaken(connector string, copies map[string]Topic, now time.Time) (topics []string) {
	offset, written := c.offsets[connector], c.topics[connector]
	for name, t := range copies {
		lag := amount.Millis(t.BehindMs)
		switch {
		case name == offset.store, len(written) > 0 && !slices.Contains(written, name):
		case t.Behind == nil:
			topics = append(topics, name)
		case *t.Behind == 0 && lag <= amount.Millis(copies[offset.store].BehindMs)+lagTolerance:
		case offset.at.After(now.Add(-lag - lagTolerance)):
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return topics
}

// readConnectors reads the copies that have Connect's keys. A name decides only whether a failure is worth a note.
func (l *Link) readConnectors(ctx context.Context, copies localTopics) (_ *sourceConnectors, unread []string) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	var likely, others []string
	for _, t := range copies {
		switch {
		case t.settings[keyCleanup] != "compact":
		case len(copyrules.ConnectStores(t.name)) > 0:
			likely = append(likely, t.name)
		default:
			others = append(others, t.name)
		}
	}
	c, names := &sourceConnectors{offsets: map[string]storedOffset{}, topics: map[string][]string{}}, slices.Concat(likely, others)
	failed := make([]bool, len(names))
	parallel.Do(len(names), verifiedAtOnce, func(i int) {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		ofConnect := false
		err := l.readRecords(reading, here, names[i], allRanges, func(r record.Record) {
			if reading.Err() == nil && c.add(names[i], r) {
				ofConnect = true
			} else if !ofConnect { // an application's topic, which may be large
				stop()
			}
		})
		failed[i] = err != nil && reading.Err() != context.Canceled && (ofConnect || i < len(likely))
	})
	for i, name := range names {
		if failed[i] {
			unread = append(unread, name)
		}
	}
	return c, unread
}

// checkConnectors names the source connectors that would skip records after a forced promotion.
func (p *promoting) checkConnectors(ctx context.Context, e *evidence) (all findings) {
	if p.FromBackup {
		return nil
	}
	copies := make(map[string]Topic)
	if e.round != nil && len(p.Choice.Topics) == 0 {
		for _, t := range e.round.LinkedTopics {
			if !strings.HasPrefix(t.Note, linkproto.Writable) {
				copies[t.Name] = Topic{State: NotCopied}
			}
		}
	}
	for _, t := range e.now.copies {
		copies[t.Topic] = t
	}
	connectors, unread := p.readConnectors(ctx, p.copies)
	for _, name := range slices.Sorted(maps.Keys(connectors.offsets)) {
		if topics := connectors.overtaken(name, copies, e.now.at); len(topics) > 0 {
			p.ahead = append(p.ahead, name)
			all.note("", "the offsets of the source connector %s may be ahead of its records in %s, so it can skip what was not copied; "+
				"take a new snapshot, or reset its offsets", name, kafka.SomeOf(topics))
		}
	}
	if len(unread) > 0 {
		all.noteUnverified("", "source connectors can skip records that were not copied; they are not named, because %s cannot be read",
			kafka.SomeOf(unread))
	}
	return all
}

// rememberConnectors makes the result of checkConnectors a finding of the cluster. Its failure does not fail the promotion.
func (p *promoting) rememberConnectors(ctx context.Context) {
	if len(p.ahead) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	names := map[string]string{linkproto.ConnectorsAheadKey: kafka.SomeOf(p.ahead)}
	if err := alter(ctx, p.client, false, change(resourceLink, p.Name, names)); err != nil {
		p.done.Findings = append(p.done.Findings, Finding{Text: fmt.Sprintf("`millrace doctor` will not report these connectors: %v", err)})
	}
}
