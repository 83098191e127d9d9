package decode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/kafka/record"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/serde"
)

// An older Avro record gets the fields that later versions of its schema have added, as with any reader of Avro. The records of CDC do
// not: a column's default says nothing about the rows before it, and the connector sends those again.

// History returns the versions that follow the Avro schema of a topic's values, the oldest first. The schema has an id or else a GUID.
type History func(ctx context.Context, topic string, id int, guid string) ([]*avroformat.Schema, error)

// HistoryOf returns the History of a registry for one query. It asks for each version once, and a deleted subject may reuse the numbers.
func HistoryOf(registry *serde.Registry) History {
	ids := &versionIDs{known: make(map[sr.SubjectVersion]int)}
	return func(ctx context.Context, topic string, id int, guid string) ([]*avroformat.Schema, error) {
		later, err := laterVersions(ctx, registry, ids, topic, id, guid)
		if refusal, is := errors.AsType[*sr.ResponseError](err); is && refusal.StatusCode == http.StatusNotFound {
			return nil, nil // no subject has the schema, or its subject is deleted
		}
		return later, err
	}
}

// versionIDs has the schema ids of the versions that have been asked for. Each schema of a topic needs all that follow it.
type versionIDs struct {
	mu    sync.Mutex
	known map[sr.SubjectVersion]int
}

func (v *versionIDs) of(ctx context.Context, client *sr.Client, version sr.SubjectVersion) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if id, has := v.known[version]; has {
		return id, nil
	}
	stored, err := client.SchemaByVersion(ctx, version.Subject, version.Version)
	if err == nil {
		v.known[version] = stored.ID
	}
	return stored.ID, err
}

func laterVersions(ctx context.Context, registry *serde.Registry, ids *versionIDs, topic string, id int, guid string) (later []*avroformat.Schema, _ error) {
	client := registry.Client()
	if guid != "" {
		ofGUID, err := client.SchemaIDsByGUID(ctx, guid)
		if err != nil || len(ofGUID) == 0 {
			return nil, err
		}
		id = ofGUID[0].ID
	}
	uses, err := client.SchemaVersionsByID(sr.WithParams(ctx, sr.ShowDeleted), id)
	use, found := useInTopic(uses, topic)
	if err != nil || !found {
		return nil, err
	}
	versions, err := client.SubjectVersions(ctx, use.Subject)
	if err != nil {
		return nil, err
	}
	for _, version := range slices.Sorted(slices.Values(versions)) {
		if version <= use.Version {
			continue
		}
		laterID, err := ids.of(ctx, client, sr.SubjectVersion{Subject: use.Subject, Version: version})
		if err != nil {
			return nil, err
		}
		parsed, err := registry.ParseID(ctx, laterID)
		if err != nil {
			return nil, err
		}
		if schema, is := parsed.(*avroformat.Schema); is {
			later = append(later, schema)
		}
	}
	return later, nil
}

// useInTopic returns the first version of a schema in the subject of a topic. That is TOPIC-value or TOPIC-RECORD, or else the only
// subject that has the schema.
func useInTopic(uses []sr.SubjectVersion, topic string) (_ sr.SubjectVersion, found bool) {
	for _, fits := range []func(subject string) bool{
		func(subject string) bool { return subject == topic+"-value" },
		func(subject string) bool {
			name, has := strings.CutPrefix(subject, topic+"-")
			return has && name != "key" && !strings.Contains(name, "-")
		},
		func(string) bool { return true },
	} {
		some := slices.DeleteFunc(slices.Clone(uses), func(use sr.SubjectVersion) bool { return !fits(use.Subject) })
		if len(some) > 0 && !slices.ContainsFunc(some, func(use sr.SubjectVersion) bool { return use.Subject != some[0].Subject }) {
			return slices.MinFunc(some, func(a, b sr.SubjectVersion) int { return a.Version - b.Version }), true
		}
	}
	return sr.SubjectVersion{}, false
}

func hasCDCHeader(headers []record.RecordHeader) bool {
	return slices.ContainsFunc(headers, func(h record.RecordHeader) bool { return string(h.Key) == plan.CDCHeader })
}

// isOfCDC recognizes a change event, or a row that a transform has taken out of one, by the name that Debezium gives to its schema.
func isOfCDC(t avroformat.Type) bool {
	return strings.HasSuffix(t.ConnectName(), ".Value") || plan.RowOf(avroType{t}) != nil &&
		slices.ContainsFunc(t.FieldList(), func(f avroformat.Field) bool { return f.Name == "op" })
}

// extended returns the schema by which a value of s is read.
func (d *Decoder) extended(s *schema, r reference) *schema {
	if s.avro == nil || !d.extends {
		return s
	}
	if s.extended != nil {
		return s.extended
	}
	s.extended = s
	if isOfCDC(s.avro.Root()) {
		return s
	}
	ctx, cancel := context.WithTimeout(d.ctx, cmp.Or(d.Timeout, historyTimeout))
	defer cancel()
	later, err := d.History(ctx, d.Topic, r.id, r.guid)
	extended := s.avro
	if err == nil {
		extended, err = s.avro.WithLaterFields(later)
	}
	if s.noHistory = err; err == nil && extended != s.avro {
		s.extended = d.schemaOf(extended, s.name)
		s.extended.id = s.id
	}
	return s.extended
}

// missedDefaults returns a sentence if the later versions of a schema are unknown, and another record's schema would add a field to it.
func (d *Decoder) missedDefaults() []string {
	for _, s := range d.schemas {
		if s.noHistory == nil {
			continue
		}
		for _, other := range d.schemas {
			if other.extended == nil {
				continue
			}
			if extended, _ := s.avro.WithLaterFields([]*avroformat.Schema{other.avro}); extended != s.avro {
				return []string{fmt.Sprintf("The records of %s with the schema %s lack the defaults of later versions, because "+
					"the schema registry does not give the versions of their subject: %v.", d.Topic, s.name, s.noHistory)}
			}
		}
	}
	return nil
}
