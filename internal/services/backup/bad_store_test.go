package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// harm is what a bad store does to one object or one answer.
type harm string

const (
	loses    harm = "loses"
	flips    harm = "flips a bit of"
	cuts     harm = "cuts short"
	archives harm = "archives"
	rots     harm = "cannot read" // only an object, with an I/O error that lasts
	errs     harm = "answers with 500 for"
	denies   harm = "denies"
	fails    harm = "fails" // only an answer; a request that changes something has done so
)

// objectHarms are those that an object can suffer.
var objectHarms = []harm{loses, flips, cuts, archives, rots, errs, denies}

// readErrors has the harms that leave an object whole but unreadable.
var readErrors = map[harm]error{rots: store.ErrBadBlocks, errs: errors.New("500 InternalError"), denies: store.ErrDenied}

// badStore is another store with faults. It dates the objects by the clock of the bubble.
type badStore struct {
	inner store.Store
	// unconditional and undeleting take away If-None-Match and the right to delete.
	unconditional, undeleting bool

	mu       sync.Mutex
	written  map[string]time.Time
	archived map[string]bool // false: thawed
	rotten   map[string]harm // the unreadable objects
}

func newBadStore(inner store.Store) *badStore {
	return &badStore{inner: inner, written: map[string]time.Time{}, archived: map[string]bool{}, rotten: map[string]harm{}}
}

func (b *badStore) keys() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.written))
}

func (b *badStore) remove(ctx context.Context, key string) {
	for _, o := range must(b.inner.List(ctx, key)) {
		if o.Key == key {
			must(0, b.inner.Delete(ctx, o.Ref))
		}
	}
}

// spoil harms an object at a place that a random number chooses.
func (b *badStore) spoil(ctx context.Context, key string, how harm, random int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if how == archives {
		b.archived[key] = true
		return
	}
	if readErrors[how] != nil {
		b.rotten[key] = how
		return
	}
	content := must(b.inner.Get(ctx, store.Ref{Key: key}, 0, 1<<20))
	b.remove(ctx, key)
	if how == loses || len(content) == 0 {
		delete(b.written, key)
		return
	}
	must(b.inner.Put(ctx, key, spoiled(content, how, random)))
}

func spoiled(content []byte, how harm, random int) []byte {
	switch {
	case len(content) == 0:
	case how == flips:
		content[random/8%len(content)] ^= 1 << (random % 8)
	case how == cuts:
		content = content[:random%len(content)]
	}
	return content
}

func (b *badStore) thaw() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key := range b.archived {
		b.archived[key] = false
	}
}

// client is the store as one process sees it.
type client struct {
	*badStore
	readOnly bool

	state     sync.Mutex
	gate      chan struct{} // requests wait until it is closed; nil: they do not
	countdown int           // the answer that brings it to 0 is harmed
	how       harm
	random    int
}

// spoilAnswer harms one of the next answers.
func (c *client) spoilAnswer(within int, how harm, random int) {
	c.state.Lock()
	defer c.state.Unlock()
	c.countdown, c.how, c.random = 1+random%within, how, random/within
}

// pause holds back all requests until resume is called.
func (c *client) pause() (resume func()) {
	c.state.Lock()
	defer c.state.Unlock()
	gate := make(chan struct{})
	c.gate = gate
	return sync.OnceFunc(func() { close(gate) })
}

// begin returns the harm to a request, or "".
func (c *client) begin() harm {
	c.state.Lock()
	gate, how := c.gate, harm("")
	c.countdown--
	if c.countdown == 0 {
		how = c.how
	}
	c.state.Unlock()
	if gate != nil {
		<-gate
	}
	return how
}

var errReset = errors.New("the connection was reset")

func answer(how harm, err error) error {
	if how != "" {
		return errReset
	}
	return err
}

func (c *client) Put(ctx context.Context, key string, content []byte) (store.Ref, error) {
	how := c.begin()
	if c.readOnly {
		return store.Ref{}, store.ErrDenied
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, exists := c.written[key]; exists && c.unconditional {
		c.remove(ctx, key)
	}
	ref, err := c.inner.Put(ctx, key, content)
	if err == nil {
		c.written[key] = time.Now()
		delete(c.archived, key)
	}
	return ref, answer(how, err)
}

func (c *client) Get(ctx context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	how := c.begin()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case how == fails:
		return nil, errReset
	case how == loses:
		return nil, fmt.Errorf("%s: %w", ref.Key, store.ErrMissing)
	case c.archived[ref.Key]:
		return nil, fmt.Errorf("%s: %w", ref.Key, store.ErrArchived)
	}
	content, err := c.inner.Get(ctx, ref, position, length)
	if rot := c.rotten[ref.Key]; rot != "" && len(content) > 0 {
		clear(content)
		if rot != rots {
			content = nil
		}
		return content, fmt.Errorf("%s: %w", ref.Key, readErrors[rot])
	}
	return spoiled(content, how, c.random), err
}

func (c *client) List(ctx context.Context, prefix string) ([]store.Object, error) {
	how := c.begin()
	c.mu.Lock()
	defer c.mu.Unlock()
	all, err := c.inner.List(ctx, prefix)
	for i, o := range all {
		all[i].Modified = c.written[o.Key]
		_, all[i].Archived = c.archived[o.Key]
	}
	if how != "" {
		all = all[:len(all)/2]
	}
	return all, answer(how, err)
}

func (c *client) Delete(ctx context.Context, ref store.Ref) error {
	how := c.begin()
	if c.readOnly || c.undeleting {
		return store.ErrDenied
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.written, ref.Key)
	delete(c.archived, ref.Key)
	delete(c.rotten, ref.Key)
	return answer(how, c.inner.Delete(ctx, ref))
}

func (c *client) Retention(ctx context.Context) (time.Duration, error) {
	how := c.begin()
	c.mu.Lock()
	defer c.mu.Unlock()
	lock, err := c.inner.Retention(ctx)
	return lock, answer(how, err)
}

func (c *client) String() string { return "bad" }
func (c *client) Close()         {}

// outside lets a bubble use a store with real connections. The bubble's clock stands still during a request. It takes one at a time.
type outside struct {
	store.Store
	requests chan func(context.Context)
	done     chan struct{}
}

func openOutside(t *testing.T, location string) *outside {
	o := &outside{must(store.Open(location)), make(chan func(context.Context)), make(chan struct{})}
	var worker sync.WaitGroup
	worker.Go(func() {
		for request := range o.requests {
			request(t.Context())
			o.done <- struct{}{}
		}
	})
	t.Cleanup(func() {
		close(o.requests)
		worker.Wait()
		o.Store.Close()
	})
	return o
}

func (o *outside) do(request func(context.Context)) {
	o.requests <- request
	<-o.done
}

func (o *outside) Put(_ context.Context, key string, content []byte) (ref store.Ref, err error) {
	o.do(func(ctx context.Context) { ref, err = o.Store.Put(ctx, key, content) })
	return ref, err
}

func (o *outside) Get(_ context.Context, ref store.Ref, position, length int64) (content []byte, err error) {
	o.do(func(ctx context.Context) { content, err = o.Store.Get(ctx, ref, position, length) })
	return content, err
}

func (o *outside) List(_ context.Context, prefix string) (all []store.Object, err error) {
	o.do(func(ctx context.Context) { all, err = o.Store.List(ctx, prefix) })
	return all, err
}

func (o *outside) Delete(_ context.Context, ref store.Ref) (err error) {
	o.do(func(ctx context.Context) { err = o.Store.Delete(ctx, ref) })
	return err
}

func (o *outside) Retention(context.Context) (lock time.Duration, err error) {
	o.do(func(ctx context.Context) { lock, err = o.Store.Retention(ctx) })
	return lock, err
}

// lacks has, for each feature of S3 that some store lacks, how that store treats a request. A status of 0 lets the request pass.
var lacks = map[string]func(w http.ResponseWriter, r *http.Request) (status int, code string){
	"version ids, as in R2": func(w http.ResponseWriter, r *http.Request) (int, string) {
		if r.Method == http.MethodPut {
			w.Header().Set("X-Amz-Version-Id", "7e5f")
		}
		return refusal501(r.URL.Query().Has("versionId"))
	},
	"If-None-Match, as in OSS": func(_ http.ResponseWriter, r *http.Request) (int, string) {
		return refusal501(r.Header.Get("If-None-Match") != "")
	},
	"partial prefixes, as in directory buckets": func(_ http.ResponseWriter, r *http.Request) (int, string) {
		if query := r.URL.Query(); query.Has("list-type") && !strings.HasSuffix(query.Get("prefix"), "/") {
			return http.StatusBadRequest, "InvalidRequest"
		}
		return 0, ""
	},
	"ranges, as behind some proxies": func(_ http.ResponseWriter, r *http.Request) (int, string) {
		r.Header.Del("Range")
		return 0, ""
	},
}

func refusal501(refused bool) (status int, code string) {
	if refused {
		return http.StatusNotImplemented, "NotImplemented"
	}
	return 0, ""
}

// lackingBucket returns the location of an empty bucket without a feature. No such bucket lists versions or has Object Lock.
func lackingBucket(t *testing.T, feature string) string {
	t.Setenv("AWS_ACCESS_KEY_ID", "me")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	bucket := s3mock.New(t)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, code := lacks[feature](w, r); status != 0 {
			http.Error(w, "<Error><Code>"+code+"</Code><Message>refused</Message></Error>", status)
			return
		}
		bucket.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	return "s3://events/prod?endpoint=" + front.URL
}
