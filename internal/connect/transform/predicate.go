package transform

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/expression"
)

var (
	headerKey    = connect.Required[string]("name", "The header name.", connect.NotEmpty(), connect.Importance("MEDIUM"), connect.Trimmed())
	topicPattern = connect.Required[string]("pattern", "The Java regular expression that the whole topic name must match.", connect.Trimmed(),
		connect.NotEmpty(), connect.Check(checkRegex), connect.Importance("MEDIUM"))
)

// Predicates lists the predicates.
var Predicates = []connect.PredicateClass{
	{
		Class: javaPackage + "predicates.HasHeaderKey", Version: version, Doc: "True for a record with such a header.", Config: connect.ConfigDef{headerKey},
		New: func(c connect.Config) (connect.Predicate, error) {
			name := headerKey.Get(c)
			return func(r *connect.Record) bool {
				return slices.ContainsFunc(r.Headers, func(h connect.Header) bool { return h.Key == name })
			}, nil
		},
	},
	{
		Class: javaPackage + "predicates.RecordIsTombstone", Version: version, Doc: "True for a record without a value.",
		New: func(connect.Config) (connect.Predicate, error) {
			return func(r *connect.Record) bool { return r.Value.IsNull() }, nil
		},
	},
	{
		Class: javaPackage + "predicates.TopicNameMatches", Version: version, Doc: "True for a record of a topic whose whole name matches.", Config: connect.ConfigDef{topicPattern},
		New: func(c connect.Config) (connect.Predicate, error) {
			p, err := expression.Parse(topicPattern.Get(c))
			if err != nil {
				return nil, err
			}
			return func(r *connect.Record) bool {
				matches, err := p.Match(r.Topic)
				if err != nil {
					panic(err) // a predicate cannot return an error; the worker makes it the error of this record
				}
				return matches
			}, nil
		},
	},
}
