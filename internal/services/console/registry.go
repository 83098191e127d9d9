package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/admin/partial"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/services/console/example"
	"github.com/millrace-io/millrace/internal/services/console/rights"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

func (c *Console) registryRoutes() []route {
	return []route{
		jsonRoute("GET /api/subjects", anyRight, c.withRegistry(listSubjects)),
		jsonRoute("PUT /api/compatibility", manageSubject, c.withRegistry(setCompatibility)).on(c.compatibilityBasis),
		jsonRoute("GET /api/schemas/{id}", some(viewSubject), c.withRegistry(showSchema)),
		jsonRoute("GET /api/topics/{topic}/records/{partition}/{offset}/schemas/{id}", readTopic, c.withRegistry(c.showRecordSchema)),
		jsonRoute("GET /api/subjects/{subject}", viewSubject, c.withRegistry(showSubject)),
		jsonRoute("GET /api/subjects/{subject}/versions/{version}/example", viewSubject, c.withRegistry(showExample)),
		jsonRoute("DELETE /api/subjects/{subject}", manageSubject, c.withRegistry(deleteSchemas)).on(c.subjectBasis),
		jsonRoute("PUT /api/subjects/{subject}/compatibility", manageSubject, c.withRegistry(setCompatibility)).on(c.compatibilityBasis),
		jsonRoute("POST /api/subjects/{subject}/check", manageSubject, c.withRegistry(checkSchema)), // it can occupy the registry for long
		jsonRoute("POST /api/subjects/{subject}/versions", manageSubject, c.withRegistry(registerSchema)).on(c.subjectBasis),
		jsonRoute("GET /api/subjects/{subject}/versions/{version}", viewSubject, c.withRegistry(showVersion)),
		jsonRoute("DELETE /api/subjects/{subject}/versions/{version}", manageSubject, c.withRegistry(deleteSchemas)).on(c.subjectBasis),
	}
}

// registry is the schema registry: its REST API for pages, and its schemas for records.
type registry struct {
	*service
	schemas *serde.Registry
}

// openRegistry makes a client of a registry, whose URL may be a list.
func openRegistry(s Service) (*registry, error) {
	first, err := openService("the schema registry", errRegistry, s)
	if err != nil {
		return nil, err
	}
	urls := []string{first.base.String()}
	for _, o := range first.others {
		urls = append(urls, o.base.String())
	}
	options := []sr.ClientOpt{sr.HTTPClient(first.client), sr.UserAgent("millrace-console"), sr.URLs(urls...)}
	if first.user != "" {
		options = append(options, sr.BasicAuth(first.user, first.password))
	}
	client, err := sr.NewClient(options...)
	if err != nil {
		return nil, err
	}
	return &registry{first, serde.With(client)}, nil
}

// away returns the error to show if err means that the registry is unreachable, and otherwise nil.
func (g *registry) away(err error) error {
	if _, failed := errors.AsType[*url.Error](err); failed {
		return g.unreachable(err)
	}
	return nil
}

// schemaLine is a version of a subject.
type schemaLine struct {
	Subject    string             `json:"subject"`
	Version    int                `json:"version"`
	ID         int                `json:"id"`
	Type       format.Type        `json:"schemaType"`
	Schema     string             `json:"schema,omitempty"`
	References []format.Reference `json:"references,omitempty"`
	Messages   []string           `json:"messages,omitempty"` // of a Protobuf schema, in the response for one version
}

func (s *schemaLine) fill() {
	if s.Type == "" { // as registries leave it out
		s.Type = format.Avro
	}
}

// schemaRequest is a schema that is to be registered or checked.
type schemaRequest struct {
	Schema     string             `json:"schema"`
	Type       format.Type        `json:"schemaType,omitempty"`
	References []format.Reference `json:"references,omitempty"`
}

var errNoRegistry = errNotFound.with("This console has no schema registry.")

// withRegistry is for operations that need a registry.
func (c *Console) withRegistry(do func(*call, *registry) (any, error)) operation {
	return func(r *call) (any, error) {
		if c.registry == nil {
			return nil, errNoRegistry
		}
		return do(r, c.registry)
	}
}

// level is the answer of /config, which has two names for the same.
type level struct {
	Level string `json:"compatibilityLevel"`
}

func listSubjects(r *call, g *registry) (any, error) {
	var (
		all    []schemaLine
		global level
		err    error
		wg     sync.WaitGroup
	)
	wg.Go(func() { g.call(r.ctx, "GET", "/config", nil, &global) }) // the list is worth showing without it
	err = g.call(r.ctx, "GET", "/schemas?latestOnly=true", nil, &all)
	if p, refused := errors.AsType[*problem](err); refused && p.status < http.StatusInternalServerError { // a registry that lists no more than names
		var names []string
		err = g.call(r.ctx, "GET", "/subjects", nil, &names)
		for _, name := range names {
			all = append(all, schemaLine{Subject: name})
		}
	}
	wg.Wait()
	if err != nil {
		return nil, err
	}
	type line struct {
		Name    string      `json:"name"`
		Version int         `json:"version"` // the latest; 0 where it is not known
		ID      int         `json:"id"`
		Type    format.Type `json:"schemaType"`
	}
	subjects := []line{}
	for _, s := range all {
		// For a Kafka principal, the registry has applied the ACLs.
		if s.fill(); permitOf(r.Request).access.On(rights.Subjects, s.Subject) >= rights.View {
			subjects = append(subjects, line{s.Subject, s.Version, s.ID, s.Type})
		}
	}
	slices.SortFunc(subjects, func(a, b line) int { return strings.Compare(a.Name, b.Name) })
	return map[string]any{"subjects": subjects, "compatibility": global.Level}, nil
}

func showSubject(r *call, g *registry) (any, error) {
	name := r.PathValue("subject")
	var (
		versions       []int
		latest         schemaLine
		own, effective level
		wg             sync.WaitGroup
	)
	wg.Go(func() { g.call(r.ctx, "GET", pathOf("config", name), nil, &own) }) // an error is that there is none
	wg.Go(func() { g.call(r.ctx, "GET", pathOf("config", name)+"?defaultToGlobal=true", nil, &effective) })
	err := g.call(r.ctx, "GET", pathOf("subjects", name, "versions"), nil, &versions)
	if err == nil {
		err = g.call(r.ctx, "GET", pathOf("subjects", name, "versions", "latest"), nil, &latest)
	}
	wg.Wait()
	if err != nil {
		return nil, err
	}
	latest.fill()
	return map[string]any{"name": name, "versions": versions, "latest": latest, "compatibility": effective.Level, "compatibilityIsSet": own.Level != ""}, nil
}

func showVersion(r *call, g *registry) (any, error) {
	var s schemaLine
	if err := g.call(r.ctx, "GET", pathOf("subjects", r.PathValue("subject"), "versions", r.PathValue("version")), nil, &s); err != nil {
		return nil, err
	}
	s.fill()
	if s.Type == format.Protobuf {
		if schema, err := g.schemas.ParseID(r.ctx, s.ID); err == nil { // the text is worth showing without them
			s.Messages = example.Messages(schema)
		}
	}
	return s, nil
}

// showExample answers with a value that fits a version of a subject.
func showExample(r *call, g *registry) (any, error) {
	var s schemaLine
	if err := g.call(r.ctx, "GET", pathOf("subjects", r.PathValue("subject"), "versions", r.PathValue("version")), nil, &s); err != nil {
		return nil, err
	}
	if len(s.References) > 0 { // the example has the fields of other subjects
		if err := r.require(viewSubject, ""); err != nil {
			return nil, err
		}
	}
	var text string
	schema, err := g.schemas.ParseID(r.ctx, s.ID)
	if err == nil {
		text, err = example.Of(schema, r.URL.Query().Get("message"), time.Now())
	}
	if err != nil {
		return nil, cmp.Or[error](g.away(err), errInvalid.with("There is no example for schema %d: %v.", s.ID, err))
	}
	return map[string]string{"example": text}, nil
}

func registerSchema(r *call, g *registry) (any, error) {
	var request schemaRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	var response struct {
		ID int `json:"id"`
		// Existing is the version that had this schema before the request; a registry adds no second one.
		Existing int `json:"existing,omitempty"`
	}
	var found schemaLine
	if err := g.call(r.ctx, "POST", pathOf("subjects", r.PathValue("subject")), request, &found); err == nil { // the registration reports errors
		response.Existing = found.Version
	}
	err := g.call(r.ctx, "POST", pathOf("subjects", r.PathValue("subject"), "versions"), request, &response)
	return response, err
}

// checkSchema answers whether a schema could be the next version of a subject. The first one always can.
func checkSchema(r *call, g *registry) (any, error) {
	var request schemaRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	var response struct {
		Compatible bool     `json:"is_compatible"`
		Messages   []string `json:"messages"`
	}
	at := pathOf("compatibility", "subjects", r.PathValue("subject"), "versions")
	err := g.call(r.ctx, "POST", at+"?verbose=true", request, &response)
	if missing(err) {
		response.Compatible, err = true, nil
	}
	if err == nil && !response.Compatible { // only without verbose does a registry tell an invalid schema from an incompatible one
		err = g.call(r.ctx, "POST", at, request, nil)
	}
	result := map[string]any{"compatible": response.Compatible, "messages": append([]string{}, response.Messages...)}
	if w := checkSubject(r, g); w.Warnings != nil {
		result["warnings"] = w.Warnings
	}
	return result, err
}

// checkSubject warns if the path names a subject without versions, for which a registry accepts any schema and any level.
func checkSubject(r *call, g *registry) (w warningsResponse) {
	if name := r.PathValue("subject"); name != "" && missing(g.call(r.ctx, "GET", pathOf("subjects", name, "versions"), nil, nil)) {
		w.Warnings = []string{"there is no subject " + name}
	}
	return w
}

// setCompatibility sets the level of a subject, or of all others where the path has none; null resets it.
func setCompatibility(r *call, g *registry) (any, error) {
	var request struct {
		Level *string `json:"compatibility"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	at := "/config"
	if subject := r.PathValue("subject"); subject != "" {
		at = pathOf("config", subject)
	}
	if request.Level == nil {
		if err := g.call(r.ctx, "DELETE", at, nil, nil); !missing(err) { // a subject without a level of its own is not found
			return emptyResponse{}, err
		}
		return checkSubject(r, g), nil
	}
	return checkSubject(r, g), g.call(r.ctx, "PUT", at, map[string]string{"compatibility": *request.Level}, nil)
}

// deleteSchemas deletes a subject, or a version of it. What is deleted for good is first deleted as usual, as registries want it.
func deleteSchemas(r *call, g *registry) (any, error) {
	subject := pathOf("subjects", r.PathValue("subject"))
	at, version, permanent := subject, r.PathValue("version"), r.URL.Query().Get("permanent") == "true"
	if version != "" {
		at += pathOf("versions", version)
	}
	if number, _ := strconv.Atoi(version); permanent && version != "" && number < 1 { // latest, or -1
		get := func(path string, out any) error { return g.call(r.ctx, "GET", path, nil, out) }
		switch err := subjects.CheckLatest(r.PathValue("subject"), get); {
		case errors.Is(err, subjects.ErrTwoLatest):
			return nil, errInvalid.with("Nothing was deleted: %v.", err)
		case err != nil && !missing(err):
			return nil, err
		}
	}
	var deleted any
	err := g.call(r.ctx, "DELETE", at, nil, &deleted)
	if version, one := deleted.(float64); one { // "latest" now names the version before it
		at = subject + pathOf("versions", strconv.Itoa(int(version)))
	}
	if !permanent || err != nil && !missing(err) { // what is missing was deleted before
		return emptyResponse{}, namingReferrers(r, g, err)
	}
	softDeleted := err == nil
	err = namingReferrers(r, g, g.call(r.ctx, "DELETE", at+"?permanent=true", nil, nil))
	if softDeleted {
		err = partial.After(err, "the schemas were soft-deleted")
	}
	return emptyResponse{}, err
}

// namingReferrers rewords the refusal to delete a referenced schema, in which a registry names only that schema itself.
func namingReferrers(r *call, g *registry, err error) error {
	refusal, is := errors.AsType[*problem](err)
	if !is || !strings.HasSuffix(refusal.Code, fmt.Sprint("_", subjects.ReferenceExists)) {
		return err
	}
	get := func(path string, out any) error { return g.call(r.ctx, "GET", path, nil, out) }
	referrers := subjects.Referrers(r.PathValue("subject"), r.PathValue("version"), get)
	referrers = slices.DeleteFunc(referrers, func(v subjects.Referrer) bool { return !r.may(viewSubject, v.Subject) })
	return fault{refusal.status, refusal.Code}.with("The deletion was refused: %v.", subjects.Referenced(referrers))
}
