package registry

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// schemaResponse is a schema as clients get it.
type schemaResponse struct {
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
	ID      int    `json:"id,omitempty"`
	MaxID   int    `json:"maxId,omitempty"`
	GUID    string `json:"guid,omitempty"`
	format.Schema
	Aliases   []string `json:"aliases,omitempty"`
	Timestamp int64    `json:"ts,omitempty"`
	Deleted   bool     `json:"deleted,omitempty"`
}

func responseOf(v *state.Version) *schemaResponse {
	return &schemaResponse{Subject: v.Subject, Version: v.Version, ID: v.ID, GUID: v.Hash.String(), Schema: v.Schema,
		Timestamp: v.Timestamp, Deleted: v.Deleted}
}

// formatted is responseOf with the query parameters format and referenceFormat applied.
func (r *Registry) formatted(c *call, v *state.Version) (*schemaResponse, error) {
	response := responseOf(v)
	if name := c.URL.Query().Get("format"); name != "" {
		parsed, err := r.schemas.parse(c.s, v.Subject, &v.Schema, parseOptions{})
		if err != nil {
			return nil, err
		}
		if f, ok := parsed.(format.Formatter); ok {
			response.Text = f.Format(strings.ToLower(name))
		}
	}
	if c.URL.Query().Get("referenceFormat") == "qualified" {
		response.References = slices.Clone(v.References)
		for i := range response.References {
			response.References[i].Subject = state.ResolveReference(v.Subject, v.References[i].Subject)
		}
	}
	return response, nil
}

// find returns a version with a schema id. The query parameter subject selects the context. If it names a subject in the default context,
// find first searches all contexts for one in which that subject has the id.
func (c *call) find(id int) *state.Version {
	subject := state.Normal(c.URL.Query().Get("subject"))
	context, name := state.Split(subject)
	if name == "" {
		return c.s.ByID(context, id)
	}
	contexts := []string{context}
	if context == state.DefaultContext {
		contexts = c.s.Contexts()
	}
	for _, context := range contexts {
		for v := range c.s.Uses(context, id) {
			if v.Subject == state.Join(context, name) {
				return v
			}
		}
	}
	if context != state.DefaultContext {
		return nil
	}
	return c.s.ByID(context, id)
}

func (c *call) found() (*state.Version, error) {
	id, err := c.id()
	if err != nil {
		return nil, err
	}
	if v := c.find(id); v != nil {
		return v, nil
	}
	if skipped := c.s.SkippedByID(state.Context(state.Normal(c.URL.Query().Get("subject"))), id); skipped != nil {
		return nil, unreadable(skipped)
	}
	return nil, errSchemaNotFound.with("Schema %d not found", id)
}

func (r *Registry) schemaByID(c *call) (any, error) {
	v, err := c.found()
	if err == nil {
		err = r.checkMirroredID(c, v)
	}
	if err != nil {
		return nil, err
	}
	response, err := r.formatted(c, v)
	if err != nil {
		return nil, err
	}
	response.ID = 0
	if c.flag("fetchMaxId") {
		response.MaxID = c.s.MaxID(state.Context(v.Subject))
	}
	return response, nil
}

func (r *Registry) textByID(c *call) (any, error) {
	v, err := c.found()
	if err == nil {
		err = r.checkMirroredID(c, v)
	}
	if err != nil {
		return nil, err
	}
	response, err := r.formatted(c, v)
	if err != nil {
		return nil, err
	}
	return plain(response.Text), nil
}

// subjectVersion is a version without its schema.
type subjectVersion struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

func (r *Registry) uses(c *call) ([]subjectVersion, error) {
	v, err := c.found()
	if err != nil {
		return nil, errSchemaNotFound.with("Schema not found")
	}
	var uses []subjectVersion
	for use := range c.s.Uses(state.Context(v.Subject), v.ID) {
		if !use.Deleted || c.flag("deleted") {
			uses = append(uses, subjectVersion{use.Subject, use.Version})
		}
	}
	return uses, nil
}

func (r *Registry) versionsByID(c *call) (any, error) {
	uses, err := r.uses(c)
	return page(c, uses), err
}

func (r *Registry) subjectsByID(c *call) (any, error) {
	uses, err := r.uses(c)
	subjects := make([]string, len(uses))
	for i, use := range uses {
		subjects[i] = use.Subject
	}
	return page(c, subjects), err
}

// byGUID lists the ids of a content, one of each context that has it.
func (c *call) byGUID() []*state.Version {
	hash, ok := format.ParseHash(c.PathValue("guid"))
	if !ok {
		return nil
	}
	var all []*state.Version
	for _, context := range c.s.Contexts() {
		if id, found := c.s.IDOf(context, hash); found {
			all = append(all, c.s.ByID(context, id))
		}
	}
	return all
}

func (r *Registry) schemaByGUID(c *call) (any, error) {
	all := c.byGUID()
	if len(all) == 0 {
		return nil, errSchemaNotFound.with("Schema %s not found", c.PathValue("guid"))
	}
	response, err := r.formatted(c, all[0])
	if err != nil {
		return nil, err
	}
	response.ID, response.Subject, response.Version = 0, "", 0
	return response, nil
}

func (r *Registry) idsByGUID(c *call) (any, error) {
	ids := []state.ContextID{}
	for _, v := range c.byGUID() {
		ids = append(ids, state.ContextID{Context: state.Context(v.Subject), ID: v.ID})
	}
	return ids, nil
}

// listSchemas with aliases=true also lists the subjects that have an alias with the prefix, and names those aliases.
func (r *Registry) listSchemas(c *call) (any, error) {
	query := c.URL.Query()
	prefix := query.Get("subjectPrefix")
	versions := c.s.All(prefix)
	var aliases map[string][]string
	if c.flag("aliases") {
		aliases = c.s.Aliases()
		for subject, names := range aliases {
			aliases[subject] = slices.DeleteFunc(names, func(name string) bool { return !state.HasPrefix(name, prefix) || !r.lists(c, name) })
		}
		versions = c.s.All("")
	}
	all := []*schemaResponse{}
	for v := range versions {
		if !state.HasPrefix(v.Subject, prefix) && len(aliases[v.Subject]) == 0 {
			continue
		}
		if v.Deleted && !c.flag("deleted") || !hasRule(v.RuleSet, query.Get("ruleType")) || !r.lists(c, v.Subject) {
			continue
		}
		response := responseOf(v)
		response.Aliases = aliases[v.Subject]
		if n := len(all); c.flag("latestOnly") && n > 0 && all[n-1].Subject == v.Subject {
			all[n-1] = response
		} else {
			all = append(all, response)
		}
	}
	return page(c, all), nil
}

func hasRule(r *format.RuleSet, kind string) bool {
	if kind == "" || r == nil {
		return kind == ""
	}
	return slices.ContainsFunc(slices.Concat(r.MigrationRules, r.DomainRules, r.EncodingRules), func(rule format.Rule) bool { return rule.Type == kind })
}
