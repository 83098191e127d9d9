package view

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

const inferenceVersion = 1

// inference has the types that a query has got for the fields of plain JSON. A view keeps them in its offset, or its meaning would change
// with the newest records of its sources.
type inference struct {
	Version int                      `json:"version"`
	Query   string                   `json:"query"` // a hash, because the types of a changed query are inferred again
	Topics  map[string]plan.Inferred `json:"topics,omitempty"`
	// Optional marks a view that has run without inferred types. It gives them up as soon as it fails with them, and runs without them.
	Optional bool `json:"optional,omitempty"`
	// ByValue marks a view that has given them up. Each value decides its type, as before.
	ByValue bool `json:"by_value,omitempty"`
}

// parseInference returns nil for the offset of a release that stores none, or stores another version.
func parseInference(text string) (i *inference) {
	if json.Unmarshal([]byte(text), &i) != nil || i == nil || i.Version != inferenceVersion {
		return nil
	}
	return i
}

func (v *View) queryHash() string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(v.Query))) }

// inferenceAfter returns the types with which the refresh after another begins. That one may be nil.
func (v *View) inferenceAfter(last *Refresh) *inference {
	next := &inference{Version: inferenceVersion, Query: v.queryHash(), Topics: make(map[string]plan.Inferred)}
	if last == nil || last.inference == nil || last.inference.Query != next.Query {
		next.Optional = last != nil && last.inference == nil
		return next
	}
	return last.inference.clone()
}

func (i *inference) clone() *inference {
	next := *i
	next.Topics = make(map[string]plan.Inferred, len(i.Topics))
	for topic, types := range i.Topics {
		next.Topics[topic] = maps.Clone(types)
	}
	return &next
}

// mayGiveUp reports whether a query that fails with these types runs again without them.
func (i *inference) mayGiveUp() bool { return i.Optional && !i.ByValue }

// refusedRow is the error of a row of the query that the view cannot store.
type refusedRow struct{ error }

func (r refusedRow) Unwrap() error { return r.error }

// IsOfQuery reports whether an error of Compare comes from the query or its values, and not from the state of a topic or of a server.
func IsOfQuery(err error) bool {
	_, isMistake := errors.AsType[*syntax.Error](err)
	_, isFailure := errors.AsType[*query.Failure](err)
	_, isRefused := errors.AsType[refusedRow](err)
	return isMistake || isFailure || isRefused
}
