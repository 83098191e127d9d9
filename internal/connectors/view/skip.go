package view

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// badRecord is the error of a view that one record of a source blocks.
type badRecord struct {
	at        connectors.Position
	view      string
	cause     error
	timestamp time.Time // of the record; zero if it is unknown
	isTaken   bool      // the operators have the record, so they must start again to skip it
	advice    string    // a further sentence, or ""
}

func (b *badRecord) Error() string {
	return strings.TrimSpace(fmt.Sprintf("%s. If only this record is at fault, `millrace connect skip %s` passes it. %s",
		strings.TrimSuffix(b.cause.Error(), "."), b.view, b.advice))
}

func (b *badRecord) Unwrap() error { return b.cause }

// atRecord marks the error of a query as that of one record, unless the record is in the view's own topic.
func (v *View) atRecord(at query.Position, cause error) error {
	if at.Topic == v.Name {
		return cause
	}
	return &badRecord{at: connectors.Position(at), view: v.Name, cause: cause}
}

// skipping adds some positions to a value of query.Config.Skip.
func skipping(others func(string, int32, int64) bool, skipped []connectors.Position) func(string, int32, int64) bool {
	if len(skipped) == 0 {
		return others
	}
	return func(topic string, partition int32, offset int64) bool {
		return slices.Contains(skipped, connectors.Position{Topic: topic, Partition: partition, Offset: offset}) ||
			others != nil && others(topic, partition, offset)
	}
}

// skipsRequested reports whether an error is that of a record which a user has just asked to skip. The view then remembers the record,
// because the request expires, and a view may read its sources again at any time.
func (s *shard) skipsRequested(err error) bool {
	bad, is := errors.AsType[*badRecord](err)
	if !is || slices.Contains(s.skipped, bad.at) || !s.worker.Skips(bad.at) {
		return false
	}
	s.skipped = append(slices.Clip(s.skipped), bad.at)
	if bad.isTaken {
		s.stopRunner()
	}
	s.host.Event("the view skips a record, as a user has asked", "record", bad.at.String())
	return true
}
