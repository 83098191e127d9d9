package console

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/services/console/rights"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/format"
)

// The name of a subject need not tell which topics use it. So a Kafka principal also gets a schema by its id if it may read a record
// that carries the id. A permissions file must allow the subject in either case.

// subjectVersion is a version of a subject that has a schema.
type subjectVersion struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

func (g *registry) versionsOf(r *call, id string) ([]subjectVersion, error) {
	versions := []subjectVersion{}
	err := g.call(r.ctx, "GET", pathOf("schemas", "ids", id, "versions"), nil, &versions)
	return versions, err
}

// grantsAny reports whether the user may view one of the subjects of a schema, if ACLs are ignored.
func (r *call) grantsAny(versions []subjectVersion) bool {
	access := permitOf(r.Request).access
	return access.OnAll(rights.Subjects) >= rights.View ||
		slices.ContainsFunc(versions, func(p subjectVersion) bool { return access.On(rights.Subjects, p.Subject) >= rights.View })
}

// recordSchema is the schema with which a key or a value was written.
type recordSchema struct {
	id      *int   // nil if it has none
	message string // of a Protobuf schema
}

func (s recordSchema) is(id string) bool { return s.id != nil && strconv.Itoa(*s.id) == id }

// carriedBy returns the schemas of a record of the path's topic.
func (c *Console) carriedBy(r *call, partition int32, offset int64) (key, value recordSchema, err error) {
	err = c.readRecord(r, partition, offset, func(_ *searchQuery, read *scan.Record) error {
		d := newDecoder(r.ctx, c.decoder(), r.PathValue("topic"), 0)
		k, v := d.open(decode.KeyPart, read.Key, read.Headers, automatic), d.open(decode.ValuePart, read.Value, read.Headers, automatic)
		key, value = recordSchema{k.schema, k.message}, recordSchema{v.schema, v.message}
		return nil
	})
	return key, value, err
}

// requireUse checks that the user may produce a record with a schema. reveals says whether an encoding error may show the schema's fields. That is
// so for the topic's own subject, for a subject that the user may view, and for the schema of the record that is being copied. A subject that is
// only a record name (RecordNameStrategy) belongs to no topic, so any producer may use it.
func (g *registry) requireUse(r *call, e encoding, own string) (reveals bool, _ error) {
	if r.may(viewSubject, "") {
		return true, nil
	}
	id := strconv.Itoa(*e.schema)
	versions, err := g.versionsOf(r, id)
	switch {
	case err != nil:
		return false, err
	case slices.ContainsFunc(versions, func(p subjectVersion) bool { return p.Subject == own || r.may(viewSubject, p.Subject) }),
		e.original.is(id) && r.grantsAny(versions):
		return true, nil
	case slices.ContainsFunc(versions, func(p subjectVersion) bool {
		return !strings.Contains(p.Subject, "-") && r.grantsAny([]subjectVersion{p})
	}):
		return false, nil
	}
	return false, r.require(viewSubject, "")
}

// showSchema responds with the schema that has an id, such as the id at the start of a record's key or value.
func showSchema(r *call, g *registry) (any, error) { return g.schemaByID(r, false) }

// showRecordSchema is showSchema for the schema of a record's key or value.
func (c *Console) showRecordSchema(r *call, g *registry) (any, error) {
	partition, offset, err := positionIn(r)
	if err != nil {
		return nil, err
	}
	key, value, err := c.carriedBy(r, partition, offset)
	if err != nil {
		return nil, err
	}
	return g.schemaByID(r, key.is(r.PathValue("id")) || value.is(r.PathValue("id")))
}

func (g *registry) schemaByID(r *call, ofRecord bool) (any, error) {
	var s schemaRequest
	id := r.PathValue("id")
	if err := g.call(r.ctx, "GET", pathOf("schemas", "ids", id), nil, &s); err != nil {
		return nil, err
	}
	versions, err := g.versionsOf(r, id)
	if err != nil {
		return nil, err
	}
	allowed := ofRecord && r.grantsAny(versions)
	if versions = visible(r, viewSubject, versions, func(p subjectVersion) string { return p.Subject }); len(versions) == 0 && !allowed {
		if err := r.require(viewSubject, ""); err != nil {
			return nil, err
		}
	}
	if s.Type == "" {
		s.Type = format.Avro
	}
	return struct {
		ID string `json:"id"`
		schemaRequest
		Versions []subjectVersion `json:"versions"`
	}{id, s, versions}, nil
}
