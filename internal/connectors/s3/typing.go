package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/columns"
)

// typings knows the typing of each data set, which is the Parquet files in the directory of a topic. Readers refuse a data set whose
// files have different types for one column, so a file that exists decides.
type typings struct {
	store         *store
	prefix, delim string
	fixed         columns.Typing
	byTopic       map[string]columns.Typing // nil: all have the fixed one
}

func newTypings(c connect.Config, s *sink) typings {
	t := typings{store: s.store, prefix: s.prefix, delim: s.partitioner.delim}
	switch choice := logicalTypes.Get(c); {
	case choice == "true":
		t.fixed = columns.ByLogicalType
	case choice == "auto" && slices.ContainsFunc(s.views, func(v *view) bool { return v.typedLayoutOf != nil }):
		t.byTopic = map[string]columns.Typing{}
	}
	return t
}

func (t *typings) of(ctx context.Context, topic string) (columns.Typing, error) {
	if t.byTopic == nil {
		return t.fixed, nil
	}
	typing, known := t.byTopic[topic]
	if known {
		return typing, nil
	}
	dir := t.prefix + topic + t.delim
	typing, err := t.store.typingIn(ctx, dir)
	if refusal, is := errors.AsType[minio.ErrorResponse](err); is && refusal.StatusCode == http.StatusForbidden && refusal.Code == "AccessDenied" {
		// Verdict: harmless: The values are exact, and have the types that the files of earlier releases have.
		t.store.warn("the sink may not list or read its files, so it keeps times that Kafka Connect lacks as integers in Parquet; " +
			"for a new data set, set parquet.logical.types=true")
		typing, err = columns.ByName, nil
	}
	if err != nil {
		return typing, classify(fmt.Errorf("looking for Parquet files in %s: %w", dir, err))
	}
	t.byTopic[topic] = typing
	return typing, nil
}

// typingIn returns the typing of the first Parquet file in a directory, or that for a new data set.
func (s *store) typingIn(ctx context.Context, dir string) (columns.Typing, error) {
	for listed := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: dir, Recursive: true}) {
		if listed.Err != nil {
			return 0, s.client.Checked(listed.Err)
		}
		if !strings.HasSuffix(listed.Key, ".parquet") || listed.StorageClass == "GLACIER" || listed.StorageClass == "DEEP_ARCHIVE" {
			continue
		}
		object, err := s.client.Client.GetObject(ctx, s.bucket, listed.Key, minio.GetObjectOptions{ServerSideEncryption: s.options.ServerSideEncryption})
		if err != nil {
			return 0, s.client.Checked(err)
		}
		typing, err := columns.TypingOf(object, listed.Size)
		object.Close()
		if code := minio.ToErrorResponse(err).Code; !errors.Is(err, columns.ErrNotParquet) && !slices.Contains(unreadable, code) {
			return typing, s.client.Checked(err)
		}
	}
	return columns.ByLogicalType, ctx.Err()
}

// unreadable has the codes for a file that a lifecycle rule has archived or deleted, or that has another key of encryption.
var unreadable = []string{"InvalidObjectState", "NoSuchKey", "InvalidRequest"}
