package serde

import (
	"context"
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/sr"
)

// ErrMirroredID is the error for a record that a mirror has copied from a cluster whose registry has another schema under the record's id.
// The record is valid, and a reader with that cluster's registry can decode it.
var ErrMirroredID = errors.New("the record's schema is in another registry")

// codeMirroredID is the error code with which Millrace's registry refuses such an id.
const codeMirroredID = 41201

type subjectKey struct{}

// ForTopic returns the context with which to decode the keys or the values of a topic. The registry then learns the topic's subject, as it
// does from Confluent's deserializers. If it knows that the id of a record means another schema in that topic, the error is [ErrMirroredID].
func ForTopic(ctx context.Context, topic string, key bool) context.Context {
	if topic == "" {
		return ctx
	}
	return context.WithValue(ctx, subjectKey{}, TopicName(topic, "", key))
}

// reference is how a record names its schema: by a GUID, or by an id and the subject of its topic, if that is known.
type reference struct {
	id            int
	guid, subject string
}

func referenceOf(ctx context.Context, id int, guid string) reference {
	if guid != "" { // a GUID is a hash of the schema, so it means the same in all registries
		return reference{guid: guid}
	}
	subject, _ := ctx.Value(subjectKey{}).(string)
	return reference{id: id, subject: subject}
}

// fetch returns the schema of an id or a GUID.
func (r *Registry) fetch(ctx context.Context, ref reference) (Schema, error) {
	if ref.guid != "" {
		versioned, err := r.client.SchemaByGUID(ctx, ref.guid)
		return fromClient(versioned.Schema), err
	}
	schema, err := r.client.SchemaByID(sr.WithParams(ctx, sr.Subject(ref.subject)), ref.id)
	switch refusal, refused := errors.AsType[*sr.ResponseError](err); {
	case !refused || ref.subject == "":
	case refusal.ErrorCode == codeMirroredID:
		err = mirroredID{err}
	case refusal.StatusCode == http.StatusNotFound, refusal.StatusCode == http.StatusForbidden:
		// With another subject name strategy, the topic's subject does not have the id. Within a context, a registry then finds nothing.
		schema, err = r.client.SchemaByID(ctx, ref.id)
	}
	return fromClient(schema), err
}

// mirroredID is the registry's refusal, whose text has the cause and the remedy.
type mirroredID struct{ error }

func (e mirroredID) Unwrap() []error { return []error{e.error, ErrMirroredID} }
