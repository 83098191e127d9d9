package elastic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
)

// logMappings makes strings keywords, as the Elastic Common Schema has them, and keeps a malformed value from refusing its document.
const logMappings = `{"date_detection": false,
	"dynamic_templates": [{"strings": {"match_mapping_type": "string", "mapping": {"type": "keyword", "ignore_above": 1024}}}],
	"properties": {"@timestamp": {"type": "date"}, "message": {"type": "text"},
		"source": {"properties": {"ip": {"type": "ip"}}}, "error": {"properties": {"stack_trace": {"type": "text"}}}}}`

// logPolicy is a policy of OpenSearch's Index State Management: a new index each day, and none older than 30 days.
const logPolicy = `{"policy": {"description": "Keeps logs for 30 days.", "default_state": "kept",
	"ism_template": [{"index_patterns": %s, "priority": 50}],
	"states": [
		{"name": "kept", "actions": [{"rollover": {"min_index_age": "1d"}}],
			"transitions": [{"state_name": "deleted", "conditions": {"min_index_age": "30d"}}]},
		{"name": "deleted", "actions": [{"delete": {}}], "transitions": []}]}}`

// PrepareStreams gives a cluster a template with a name for the data streams of some patterns, unless it has a template for stream.
// props are the settings of a sink. The sentences say what was done. An error means that the sink could not write either.
func PrepareStreams(ctx context.Context, props map[string]string, name, stream string, patterns []string) (sentences []string, err error) {
	config, err := definition.Parse(props)
	if err != nil {
		return nil, err
	}
	c, err := newClient(config)
	if err != nil {
		return nil, err
	}
	defer c.slowClient.CloseIdleConnections()
	var simulated struct{ Template map[string]json.RawMessage }
	err = c.do(ctx, http.MethodPost, "/_index_template/_simulate_index/"+url.PathEscape(stream), nil, &simulated)
	if _, unreached := errors.AsType[*url.Error](err); unreached || hasStatus(err, http.StatusUnauthorized) {
		return nil, err
	}
	if err == nil && len(simulated.Template) > 0 {
		return nil, nil
	}
	if e, ok := errors.AsType[*statusError](err); ok && e.kind == "illegal_state_exception" { // of OpenSearch, for a data stream that exists
		if c.do(ctx, http.MethodGet, "/_data_stream/"+url.PathEscape(stream), nil, nil) == nil {
			return nil, nil
		}
	}
	if err != nil {
		const text = "No template was added, because the cluster does not say whether it has one for %s: %v. " +
			"Without one it guesses the types of fields."
		return []string{fmt.Sprintf(text, stream, err)}, nil
	}
	if sentences, err = c.putTemplate(ctx, name, patterns); err != nil {
		sentences = append(sentences, fmt.Sprintf("No template was added, so the cluster guesses the types of fields: %v", err))
	}
	return sentences, nil
}

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && e.status == status
}

func (c *client) putTemplate(ctx context.Context, name string, patterns []string) ([]string, error) {
	list, err := json.Marshal(patterns)
	if err != nil {
		return nil, err
	}
	put := func(kind string) error {
		const template = `{"index_patterns": %s, %s"priority": 50, "template": {"settings": {"index.mapping.ignore_malformed": true}, "mappings": %s}}`
		return c.do(ctx, http.MethodPut, "/_index_template/"+url.PathEscape(name), fmt.Appendf(nil, template, list, kind, logMappings), nil)
	}
	if err := put(`"data_stream": {}, `); hasStatus(err, http.StatusBadRequest) {
		if err := put(""); err != nil {
			return nil, err
		}
		return []string{"Added the template " + name + ". The cluster has no data streams, so it makes an index of that name, and never deletes documents."}, nil
	} else if err != nil {
		return nil, err
	}
	err = c.do(ctx, http.MethodPut, "/_plugins/_ism/policies/"+url.PathEscape(name), fmt.Appendf(nil, logPolicy, list), nil)
	if err != nil && !hasStatus(err, http.StatusConflict) { // a conflict: the policy exists
		return []string{"Added the template " + name + ". The cluster took no policy, so it never deletes documents."}, nil
	}
	return []string{"Added the template and the policy " + name + ", which deletes documents after 30 days."}, nil
}
