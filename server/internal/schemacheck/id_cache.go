package schemacheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/schema/validate"
	"github.com/millrace-io/millrace/registry/format"
)

// idQuestion asks whether an id is registered under a subject.
type idQuestion struct {
	id validate.ID
	// subject is the whole name, or with byRecord what precedes the name of the schema's record.
	subject  string
	byRecord bool
}

// questionOf returns the question for a topic's part, which is "key" or "value".
func questionOf(topic, part, strategy string, id validate.ID) idQuestion {
	switch strings.TrimPrefix(strings.TrimSpace(strategy), strategyPackage) {
	case recordNameStrategy:
		return idQuestion{id: id, byRecord: true}
	case topicRecordNameStrategy:
		return idQuestion{id: id, subject: topic + "-", byRecord: true}
	}
	return idQuestion{id: id, subject: topic + "-" + part}
}

const (
	// maxIDs bounds the ids that are remembered as registered, and those that are remembered as not registered.
	maxIDs = 50_000
	// refusedFor is how long an id counts as not registered.
	refusedFor = time.Second
	// shortWait is how long a batch waits for a registry that is not needed for its verdict, or that has just failed.
	shortWait = 500 * time.Millisecond
)

// idCache remembers the registry's answers about ids. An id that is in use is confirmed in the background, twice per refreshEvery.
type idCache struct {
	registry *registry
	tasks    *tasks

	mu      sync.Mutex
	known   map[idQuestion]*knownID
	refused map[idQuestion]time.Time // until when
}

type knownID struct {
	asked      time.Time     // when the last question ended, with or without an answer
	confirming chan struct{} // is closed when the question in progress ends; nil for none
}

func newIDCache(r *registry, t *tasks) *idCache {
	return &idCache{registry: r, tasks: t, known: make(map[idQuestion]*knownID), refused: make(map[idQuestion]time.Time)}
}

// registered answers a question. An error means that the id is not known, and that the registry cannot be asked.
func (c *idCache) registered(q idQuestion) (bool, error) {
	if overdue := c.confirmIfDue(q); overdue != nil {
		select {
		case <-overdue:
		case <-time.After(shortWait):
		}
	}
	c.mu.Lock()
	known, refused := c.known[q] != nil, time.Now().Before(c.refused[q])
	c.mu.Unlock()
	if known || refused {
		return known, nil
	}
	registered, err := c.ask(q)
	if err == nil {
		c.remember(q, registered)
	}
	return registered, err
}

// confirmIfDue asks again for a known id. If the id was unused for so long that the answer is overdue, it returns the question's channel.
func (c *idCache) confirmIfDue(q idQuestion) (overdue <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.known[q]
	if k == nil || k.confirming != nil || time.Since(k.asked) < refreshEvery/2 {
		return nil
	}
	done := make(chan struct{})
	k.confirming = done
	c.tasks.start(func() {
		defer close(done)
		if registered, err := c.ask(q); err == nil && !registered {
			c.remember(q, false)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		k.asked, k.confirming = time.Now(), nil
	})
	if time.Since(k.asked) < refreshEvery {
		return nil
	}
	return done
}

func (c *idCache) remember(q idQuestion, registered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !registered {
		if delete(c.known, q); len(c.refused) >= maxIDs {
			clear(c.refused)
		}
		c.refused[q] = time.Now().Add(refusedFor)
		return
	}
	if len(c.known) >= maxIDs { // the ids that are in use stay, as far as possible
		maps.DeleteFunc(c.known, func(_ idQuestion, k *knownID) bool {
			return time.Since(k.asked) > refreshEvery || len(c.known) > maxIDs*9/10
		})
	}
	c.known[q] = &knownID{asked: time.Now()}
	delete(c.refused, q)
}

// ask looks for the subject among those of the id. A soft-deleted version counts.
func (c *idCache) ask(q idQuestion) (bool, error) {
	ctx, number := c.tasks.ctx, q.id.Number
	if q.id.GUID != (format.Hash{}) {
		type contextID struct {
			Context string
			ID      int32
		}
		ids, _, err := c.registry.get[[]contextID](ctx, "/schemas/guids/"+q.id.GUID.String()+"/ids")
		i := slices.IndexFunc(ids, func(id contextID) bool { return id.Context == "." || id.Context == "" })
		if i < 0 {
			return false, err
		}
		number = ids[i].ID
	}
	subjects, found, err := c.registry.get[[]string](ctx, fmt.Sprintf("/schemas/ids/%d/subjects?deleted=true", number))
	if !found || !q.byRecord {
		return slices.Contains(subjects, q.subject), err
	}
	schema, found, err := c.registry.get[format.Schema](ctx, fmt.Sprintf("/schemas/ids/%d", number))
	return found && slices.Contains(subjects, q.subject+recordName(string(schema.Type), schema.Text)), err
}
