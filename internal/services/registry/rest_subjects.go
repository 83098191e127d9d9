package registry

import (
	"slices"

	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

func (r *Registry) listSubjects(c *call) (any, error) {
	prefix := ":*:"
	if query := c.URL.Query(); query.Has("subjectPrefix") {
		prefix = query.Get("subjectPrefix")
	}
	subjects := []string{}
	alive := false
	add := func(subject string) {
		if subject != "" && r.lists(c, subject) && (c.flag("deletedOnly") && !alive || !c.flag("deletedOnly") && (alive || c.flag("deleted"))) {
			subjects = append(subjects, subject)
		}
	}
	last := ""
	for v := range c.s.All(prefix) {
		if v.Subject != last {
			add(last)
			last, alive = v.Subject, false
		}
		alive = alive || !v.Deleted
	}
	add(last)
	return page(c, subjects), nil
}

// anywhere calls find for the request's subject. If that finds nothing in the default context, it tries the same name in the other
// contexts.
func anywhere(c *call, find func(subject string) *state.Version) *state.Version {
	if v := find(c.subject); v != nil || state.Context(c.subject) != state.DefaultContext {
		return v
	}
	for _, context := range c.s.Contexts()[1:] {
		if v := find(state.Join(context, c.subject)); v != nil {
			return v
		}
	}
	return nil
}

func (r *Registry) lookUpSchema(c *call) (any, error) {
	request, err := c.schema()
	if err != nil {
		return nil, err
	}
	v := anywhere(c, func(subject string) *state.Version {
		v, failure := r.lookUp(c.ctx, c.s, subject, request.Schema, c.flag("normalize"), c.flag("deleted"), r.matchVariant)
		if subject == c.subject {
			err = failure
		}
		return v
	})
	switch {
	case v != nil:
		return r.given(c, v, request.Text)
	case err != nil:
		return nil, err
	case !c.s.Has(c.subject, c.flag("deleted")):
		return nil, subjectNotFound(c.subject)
	}
	return nil, errSchemaNotFound.with("Schema not found")
}

// given is like formatted, for a client that has sent the schema as text. A client that sends a Protobuf descriptor gets it back, because
// it caches the response and parses it as a descriptor.
func (r *Registry) given(c *call, v *state.Version, text string) (*schemaResponse, error) {
	r.warnOfIndexes(c, v)
	response, err := r.formatted(c, v)
	if err == nil && v.Type == format.Protobuf && !c.URL.Query().Has("format") && protobuf.IsDescriptor(text) {
		response.Text = text
	}
	return response, err
}

// warnOfIndexes logs, once for each version that producers ask for, that its nested messages can be mistaken for each other.
func (r *Registry) warnOfIndexes(c *call, v *state.Version) {
	if v.Type != format.Protobuf {
		return
	}
	if _, seen := r.examined.LoadOrStore([2]any{v.Subject, v.ID}, true); seen {
		return
	}
	parsed, _ := r.schemas.parse(c.s, v.Subject, &v.Schema, parseOptions{}) // without a result there is nothing to warn of
	if file, parses := parsed.(*protobuf.Schema); parses && file.FirstAmbiguous() != "" {
		// Verdict: stops: A reader refuses a record whose message index is ambiguous.
		r.cfg.Log.Warn("a Protobuf schema has a map before nested messages. Serializers differ in whether a map counts in a record's "+
			"message index, so a record can be decoded as the wrong message type; "+
			"declare nested messages before maps, or use top-level messages as records",
			"subject", v.Subject, "version", v.Version, "id", v.ID, "message", file.FirstAmbiguous())
	}
}

func (r *Registry) registerSchema(c *call) (any, error) {
	request, err := c.schema()
	if err != nil {
		return nil, err
	}
	if !state.ValidSubject(c.subject) {
		return nil, invalidSubject(c.subject)
	}
	if request.Version == latest {
		request.Version = 0
	}
	maxID, err := c.importedMaxID(&request)
	if err != nil {
		return nil, err
	}
	match := r.matchRegistered(c, &request)
	// What is there already needs no leader.
	if tagged, err := r.withTags(c.ctx, c.s, c.subject, request); err == nil && request.ID == nil && request.Version == 0 {
		v, err := r.lookUp(c.ctx, c.s, c.subject, tagged.Schema, c.flag("normalize"), false, match)
		if err == nil && v != nil && r.asLast(c.s, v, &request) {
			return r.given(c, v, request.Text)
		}
	}
	if err := r.authorizeVersion(c, &request); err != nil {
		return nil, err
	}
	v, err := r.register(c, func(s *state.Snapshot) (decision, error) {
		tagged, err := r.withTags(c.ctx, s, c.subject, request)
		if err != nil {
			return decision{}, err
		}
		j, err := r.evaluate(c.ctx, s, c.subject, tagged, c.flag("normalize"), c.flag("force"))
		j.maxID = maxID
		return j, err
	})
	if err != nil {
		return nil, err
	}
	return r.given(c, v, request.Text)
}

// asLast reports whether a new version would say the same as one that is there, metadata and rules included.
func (r *Registry) asLast(s *state.Snapshot, v *state.Version, request *schemaRequest) bool {
	last := s.Latest(v.Subject)
	filled := format.Schema{Text: v.Text, Metadata: request.Metadata, RuleSet: request.RuleSet}
	populate(s.ConfigInScope(v.Subject, ""), &filled, []*state.Version{last})
	return sameContent(&format.Schema{Metadata: filled.Metadata, RuleSet: filled.RuleSet}, &format.Schema{Metadata: v.Metadata, RuleSet: v.RuleSet})
}

func (r *Registry) deleteSubject(c *call) (any, error) {
	var versions []int
	err := r.asLeader(c, func(s *state.Snapshot) (records []state.Record, err error) {
		versions, records, err = deleteSubject(s, c.subject, c.flag("permanent"))
		return records, err
	})
	return versions, err
}

func (r *Registry) deleteVersion(c *call) (any, error) {
	version, err := c.version()
	if err != nil {
		return nil, err
	}
	err = r.asLeader(c, func(s *state.Snapshot) (records []state.Record, err error) {
		version, records, err = deleteVersion(s, c.subject, version, c.flag("permanent"))
		return records, err
	})
	return version, err
}

func (r *Registry) listVersions(c *call) (any, error) {
	if !c.s.Has(c.subject, c.flag("deleted") || c.flag("deletedOnly")) {
		return nil, subjectNotFound(c.subject)
	}
	versions := []int{}
	for v := range c.s.Versions(c.subject) {
		switch {
		case v.Deleted && c.flag("deletedAsNegative"):
			versions = append(versions, -v.Version)
		case c.flag("deletedOnly") == v.Deleted, c.flag("deleted") && !c.flag("deletedOnly"):
			versions = append(versions, v.Version)
		}
	}
	return page(c, versions), nil
}

// named returns the version that the path names.
func (c *call) named(deleted bool) (*state.Version, error) {
	version, err := c.version()
	if err != nil {
		return nil, err
	}
	v := anywhere(c, func(subject string) *state.Version {
		if version == latest {
			return c.s.Latest(subject)
		}
		if v := c.s.Version(subject, version); v != nil && (!v.Deleted || deleted) {
			return v
		}
		return nil
	})
	switch skipped := c.s.LastSkipped(c.subject, version); {
	case v != nil:
		return v, nil
	case skipped != nil && skipped.Version == version:
		return nil, unreadable(skipped)
	case !c.s.Has(c.subject, deleted):
		return nil, subjectNotFound(c.subject)
	}
	return nil, versionNotFound(version)
}

// unreadable has no status of 500, after which clients would try again.
func unreadable(k *state.Skipped) *apiError {
	return errInvalidSchema.with("Version %d of subject %s is stored, but cannot be read: %v", k.Version, k.Subject, k.Cause)
}

func (r *Registry) schemaByVersion(c *call) (any, error) {
	v, err := c.named(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return r.formatted(c, v)
}

func (r *Registry) textByVersion(c *call) (any, error) {
	v, err := c.named(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	response, err := r.formatted(c, v)
	if err != nil {
		return nil, err
	}
	return plain(response.Text), nil
}

func (r *Registry) referencedBy(c *call) (any, error) {
	v, err := c.named(true)
	if err != nil {
		return nil, err
	}
	ids := []int{}
	for _, by := range c.s.ReferencedBy(v.Subject, v.Version, c.flag("deleted")) {
		ids = append(ids, by.ID)
	}
	return page(c, ids), nil
}

func (r *Registry) latestWithMetadata(c *call) (any, error) {
	keys, values := c.URL.Query()["key"], c.URL.Query()["value"]
	var found *state.Version
	for v := range c.s.Versions(c.subject) {
		matches := v.Metadata != nil && (!v.Deleted || c.flag("deleted"))
		for i := range min(len(keys), len(values)) {
			matches = matches && v.Metadata.Properties[keys[i]] == values[i]
		}
		if matches {
			found = v
		}
	}
	switch {
	case found != nil:
		return r.formatted(c, found)
	case !c.s.Has(c.subject, c.flag("deleted")):
		return nil, subjectNotFound(c.subject)
	}
	return nil, errSchemaNotFound.with("Schema not found")
}

// compatibilityResponse is the answer to a test of compatibility.
type compatibilityResponse struct {
	Compatible bool      `json:"is_compatible"`
	Messages   *[]string `json:"messages,omitempty"`
}

// testCompatibility compares a schema with one version, or with those that the subject's level asks for.
func (r *Registry) testCompatibility(c *call) (any, error) {
	request, err := c.schema()
	if err != nil {
		return nil, err
	}
	var earlier []*state.Version
	if c.PathValue("version") != "" {
		version, err := c.version()
		if err != nil {
			return nil, err
		}
		v := c.s.Latest(c.subject)
		if version != latest {
			v = c.s.Version(c.subject, version)
		}
		if v != nil && !v.Deleted {
			earlier = append(earlier, v)
		} else if version != latest {
			return nil, versionNotFound(version)
		}
	} else {
		earlier = slices.DeleteFunc(slices.Collect(c.s.Versions(c.subject)), func(v *state.Version) bool { return v.Deleted })
	}
	schema := request.Schema
	parsed, err := r.prepare(c.s, c.subject, &schema, c.flag("normalize"), true)
	messages := []string{}
	if err == nil {
		var found []string
		found, err = r.compatible(c.ctx, c.s, c.subject, &schema, parsed, earlier)
		messages = append(messages, found...)
	}
	if err != nil {
		if !c.flag("verbose") || c.ctx.Err() != nil {
			return nil, err
		}
		messages = append(messages, err.Error())
	}
	response := compatibilityResponse{Compatible: len(messages) == 0}
	if c.flag("verbose") {
		response.Messages = &messages
	}
	return response, nil
}
