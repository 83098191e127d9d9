package capture

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// identity has what all completeness.Writer of a connector have in common. Its JSON is a stored format.
type identity struct {
	Server    string `json:"server"`
	Connector string `json:"connector"`
	// Since and Heir are those of completeness.State.
	Since int64 `json:"since"`
	Heir  bool  `json:"heir,omitempty"`
}

var identityFacts = connect.Facts[identity]{Kind: "writer"}

const identitySubject = "connector"

// Upstream describes the database server of a session.
type Upstream struct {
	// ID is the one that the server has given itself, or "" if it has none. A replacement of the connector then counts as another source.
	ID      string
	Address string
	// Database is "" if the names of tables include it.
	Database string
}

// Identify precedes the first record of a session. The first session of a connector stores its identity.
func (b *Breaks[ID]) Identify(ctx context.Context, s Upstream) error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	own, now := b.identity, b.now()
	b.mu.Unlock()
	if own.Connector == "" {
		if s.ID == "" {
			s.ID = rand.Text()
		}
		own = identity{completeness.ServerPart(s.ID, s.Address), strings.ToLower(rand.Text()[:8]), now, b.hadOffset}
		if err := identityFacts.Store(ctx, identitySubject, own); err != nil {
			return err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.identity, b.upstream = own, &s
	return nil
}

// name gives a table its writer. The tables of one topic share it, so a renamed table that keeps its topic also keeps its rows.
// The mutex is held.
func (b *Breaks[ID]) name(t *trackedTable) {
	topic := t.fact.State.Topic
	if b.writers[topic] == "" {
		origin := completeness.Origin(envelope.TopicPrefix.Get(b.task.Config), b.upstream.Database, t.name)
		b.writers[topic] = origin.Named(b.identity.Server, b.identity.Connector)
	}
	for _, f := range []*tableFact{&t.fact, t.settled()} { // it is stored with the id of the topic
		f.State.Writer, f.State.Since, f.State.Heir = b.writers[topic], b.identity.Since, b.identity.Heir
	}
	t.writer = connect.Header{Key: completeness.WriterHeader, Value: connect.String(b.writers[topic].Header(b.now()))}
}

// withWriter appends the header that names the writer. Most records share one slice of headers, and then share the result too.
func (t *trackedTable) withWriter(headers []connect.Header) []connect.Header {
	isLast := t.named != nil && len(headers) == len(t.unnamed) && (len(headers) == 0 || &headers[0] == &t.unnamed[0])
	if !isLast {
		t.unnamed, t.named = headers, slices.Clip(append(slices.Clip(headers), t.writer))
	}
	return t.named
}

// inherit takes over the open breaks of the connectors that have captured the same tables before this one. Without it: 1. a table is
// truncated, 2. the user replaces its connector, 3. no snapshot ends that break, and readers stay incomplete.
func (b *Breaks[ID]) inherit(ctx context.Context, topics []string, ids map[string]string) error {
	announced, err := b.cluster.Announced(ctx, topics)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range announced {
		t := b.byName[a.Table]
		if t == nil || t.fact.TopicID != "" || a.TopicID != ids[a.Topic] || a.Topic != t.fact.State.Topic {
			continue
		}
		if own := t.fact.State.Writer; a.Writer != own && a.Writer.SharesTable(own) {
			b.note(t, Break{Kinds: a.Open, Columns: a.Columns})
		}
	}
	return err
}
