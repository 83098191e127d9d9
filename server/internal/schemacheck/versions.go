package schemacheck

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/schema/validate"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/server/internal/budget"
)

// versions are those of a subject, including the soft-deleted ones. They are immutable.
type versions struct {
	loaded bool       // the registry has answered
	all    []*version // the newest first
	byID   map[validate.ID]*version
	// json has the usable JSON Schemas, the newest first, and newestJSON the newest version in that language, usable or not.
	json       []*validate.Schema
	newestJSON *version
	jsonNumber int // the version of json[0]
}

type version struct {
	identity
	isJSON bool
	schema *validate.Schema // nil if there is a problem
	// problem says why the schema cannot be used. If it is errNoMemory, a later load tries again.
	problem error
	// needed is set by each record with the version's id, and cleared at each complete comparison, which moves it to neededBefore.
	needed       atomic.Bool
	neededBefore bool // only the loader uses it
}

func (v *version) markNeeded() {
	if !v.needed.Load() { // a write for each record would make the cores contend
		v.needed.Store(true)
	}
}

// starves reports whether records need the version, and it has got no memory.
func (v *version) starves() bool { return v.needed.Load() && errors.Is(v.problem, errNoMemory) }

func (v *version) unusable(cause error) *version {
	return &version{identity: v.identity, isJSON: v.isJSON, problem: fmt.Errorf("version %d cannot be used: %w", v.Version, cause)}
}

// makeRoom drops the schema of the oldest version that no record has needed for reloadEvery, if another version starves. The next load
// gives the memory to that one. Otherwise a subject's history would keep its current version out. A JSON Schema stays, since it judges
// plain JSON too.
func makeRoom(all []*version) {
	if !slices.ContainsFunc(all, (*version).starves) {
		return
	}
	for i := len(all) - 1; i > 0; i-- { // each load would compile the newest version again
		if v := all[i]; v.schema != nil && !v.isJSON && !v.needed.Load() && !v.neededBefore {
			all[i] = v.unusable(errNoMemory)
			return
		}
	}
}

// identity tells a version from an earlier one with its number, which was permanently deleted.
type identity struct {
	Version   int    `json:"version"`
	ID        int32  `json:"id"`
	GUID      string `json:"guid"`
	Timestamp int64  `json:"ts"`
}

// registered is a version as the registry describes it.
type registered struct {
	identity
	format.Schema
}

var errNoMemory = errors.New("the schemas of contracts exceed their share of memory.budget.bytes")

func newVersions(all []*version) *versions {
	made := &versions{loaded: true, all: all, byID: make(map[validate.ID]*version, 2*len(all))}
	for _, v := range slices.Backward(all) {
		made.byID[validate.ID{Number: v.ID}] = v
		if guid, ok := format.ParseHash(v.GUID); ok {
			made.byID[validate.ID{GUID: guid}] = v
		}
		if v.isJSON {
			made.newestJSON = v
		}
		if v.isJSON && v.schema != nil {
			made.json, made.jsonNumber = append(made.json, v.schema), v.Version
		}
	}
	slices.Reverse(made.json)
	return made
}

// schemaMemory charges the schemas of all contracts to the broker's budget. They may take a quarter of it, and one subject a quarter of that.
type schemaMemory struct {
	budget *budget.Budget
	used   atomic.Int64
}

const schemaShare = 4

// take charges bytes, if they fit beside those that the subject has already.
func (m *schemaMemory) take(bytes, ofSubject int64) bool {
	limit := m.budget.Limit() / schemaShare
	if m.used.Add(bytes) > limit || ofSubject+bytes > limit/schemaShare {
		m.used.Add(-bytes)
		return false
	}
	m.budget.Charge(bytes)
	return true
}

func (m *schemaMemory) release(bytes int64) {
	m.used.Add(-bytes)
	m.budget.Release(bytes)
}

// loader fetches and compiles the versions of one subject.
type loader struct {
	subject  string
	registry *registry
	memory   *schemaMemory
	charged  int64
	reloaded time.Time // when all versions were last compared
}

// load returns the versions that the registry has now. If they are the same as before, it returns before.
//
// A permanent deletion frees the number of a version, but a new version always gets the highest number. So below the newest version that
// is unchanged, only the list is compared. An import can break that rule, which the next complete comparison corrects.
func (l *loader) load(ctx context.Context, before *versions) (after *versions, err error) {
	defer func() { l.keepOnly(before, after) }()
	numbers, _, err := l.registry.get[[]int](ctx, "/subjects/"+url.PathEscape(l.subject)+"/versions?deleted=true")
	if err != nil {
		return nil, err
	}
	slices.Sort(numbers)
	known := make(map[int]*version, len(before.all))
	for _, v := range before.all {
		known[v.Version] = v
	}
	complete, trusted := time.Since(l.reloaded) >= reloadEvery, false
	var all []*version
	for _, number := range slices.Backward(numbers) {
		v := known[number]
		if v == nil || !trusted || v.starves() {
			found, exists, err := l.fetch(ctx, l.subject, number)
			if err != nil {
				return nil, err
			}
			if !exists {
				continue
			}
			unchanged := v != nil && v.identity == found.identity
			if trusted = trusted || unchanged && !complete; !unchanged || errors.Is(v.problem, errNoMemory) || complete && v.problem != nil {
				needed := unchanged && v.needed.Load()
				if v, err = l.compile(ctx, found); err != nil {
					return nil, err
				}
				v.needed.Store(needed)
			}
		}
		all = append(all, v)
	}
	makeRoom(all)
	if complete {
		l.reloaded = time.Now()
		for _, v := range all {
			v.neededBefore = v.needed.Swap(false)
		}
	}
	if before.loaded && slices.Equal(all, before.all) {
		return before, nil
	}
	return newVersions(all), nil
}

// keepOnly releases the memory of the schemas that a load has dropped. after is nil if the load has failed.
func (l *loader) keepOnly(before, after *versions) {
	if after == nil {
		after = before
	}
	kept := int64(0)
	for _, v := range after.all {
		if v.schema != nil {
			kept += v.schema.Weight()
		}
	}
	l.memory.release(l.charged - kept)
	l.charged = kept
}

func (l *loader) close() { l.memory.release(l.charged) }

func (l *loader) fetch(ctx context.Context, subject string, number int) (_ registered, exists bool, _ error) {
	return l.registry.get[registered](ctx, fmt.Sprintf("/subjects/%s/versions/%d?deleted=true&referenceFormat=qualified", url.PathEscape(subject), number))
}

// compile prepares a version. The error is the registry's; a schema that cannot be used gives a version with a problem.
func (l *loader) compile(ctx context.Context, found registered) (*version, error) {
	r := resolution{loader: l, seen: map[string]bool{}}
	defer func() { l.memory.release(r.charged) }()
	if r.reserve(found.Schema) {
		if err := r.resolve(ctx, found.References); err != nil {
			return nil, err
		}
	}
	v := &version{identity: found.identity, isJSON: found.Type == format.JSON}
	if r.problem == nil {
		v.schema, r.problem = validate.Compile(found.Type, found.Text, r.sources)
	}
	if r.problem == nil {
		l.memory.release(r.charged)
		if r.charged = 0; l.memory.take(v.schema.Weight(), l.charged) {
			l.charged += v.schema.Weight()
			return v, nil
		}
		r.problem = errNoMemory
	}
	return v.unusable(r.problem), nil
}

// resolution collects the texts behind the references of one schema. They come only from the registry.
type resolution struct {
	loader  *loader
	seen    map[string]bool
	sources []format.Source
	charged int64 // for parsing the texts so far
	problem error
}

func (r *resolution) reserve(s format.Schema) bool {
	weight := validate.TextWeight(s.Type, s.Text)
	if !r.loader.memory.take(weight, r.loader.charged+r.charged) {
		r.problem = errNoMemory
		return false
	}
	r.charged += weight
	return true
}

// resolve adds each text after those that it refers to. The memory that it reserves bounds their number.
func (r *resolution) resolve(ctx context.Context, references []format.Reference) error {
	for _, reference := range references {
		if r.problem != nil || r.seen[reference.Name] {
			continue
		}
		r.seen[reference.Name] = true
		found, exists, err := r.loader.fetch(ctx, reference.Subject, reference.Version)
		switch {
		case err != nil:
			return err
		case !exists:
			r.problem = fmt.Errorf("the registry lacks its reference %s", reference.Name)
		case r.reserve(found.Schema):
			if err := r.resolve(ctx, found.References); err != nil {
				return err
			}
			r.sources = append(r.sources, format.Source{Name: reference.Name, Text: found.Text})
		}
	}
	return nil
}
