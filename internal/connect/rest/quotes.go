package rest

import (
	"slices"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// withheld replaces the messages of a connector. Any of them may quote a record, as the error of a database does.
const withheld = "The message may quote records, so only a user who may read the connector's topics sees it."

// seesRecords reports whether the caller may read all records of a connector. One who may configure connectors could have them copied.
func (s *server) seesRecords(r *request, connector string) bool {
	if r.permissions.Has(s.anyOf(writingStore, connector)...) || r.permissions.HasOnAll(acl.Read, acl.Topic) {
		return true
	}
	topics := s.w.RecordTopics(connector)
	return len(topics) > 0 && !slices.ContainsFunc(topics, func(topic string) bool { return !r.permissions.Has(tenancy.OnTopic(acl.Read, topic)) })
}

// traceFor shows a trace only to the connector's operators, and its text only if they may read the connector's records.
func (s *server) traceFor(r *request, connector, trace string) string {
	switch {
	case trace == "", !r.permissions.Has(s.anyOf(operating, connector)...):
		return ""
	case s.seesRecords(r, connector):
		return trace
	case service.Blocked(trace):
		return service.BlockedTrace
	}
	return withheld
}

// withoutQuotes keeps the figures, and shows only whether there are findings and events.
func (e Explanation) withoutQuotes() Explanation {
	for _, sentences := range []*[]string{&e.Findings, &e.Events} {
		if len(*sentences) > 0 {
			*sentences = []string{withheld}
		}
	}
	e.Summary, e.Progress = withheld, nil
	return e
}
