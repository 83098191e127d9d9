package backup

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// memory is a store that counts requests as S3 would, and can fail.
type memory struct {
	mu       sync.Mutex
	objects  map[string]stored
	now      time.Time
	lock     time.Duration
	requests int
	fail     func(operation, key string) error // "put", "stored" after a put, "get" or "delete"
}

type stored struct {
	content  []byte
	modified time.Time
}

func newMemory() *memory {
	return &memory{objects: map[string]stored{}, now: time.Now(), fail: func(string, string) error { return nil }}
}

func (m *memory) request() (done func()) {
	m.mu.Lock()
	m.requests++
	return m.mu.Unlock
}

func (m *memory) Put(_ context.Context, key string, content []byte) (store.Ref, error) {
	defer m.request()()
	if err := m.fail("put", key); err != nil {
		return store.Ref{}, err
	}
	if _, ok := m.objects[key]; ok {
		return store.Ref{}, store.ErrExists
	}
	m.objects[key] = stored{slices.Clone(content), m.now}
	return store.Ref{Key: key}, m.fail("stored", key)
}

func (m *memory) Get(_ context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	defer m.request()()
	o, ok := m.objects[ref.Key]
	if !ok {
		return nil, fmt.Errorf("%s: %w", ref.Key, store.ErrMissing)
	}
	size := int64(len(o.content))
	content := slices.Clone(o.content[min(position, size):min(position+length, size)])
	err := m.fail("get", ref.Key)
	if err != nil {
		clear(content)
	}
	return content, err
}

func (m *memory) List(_ context.Context, prefix string) (all []store.Object, err error) {
	defer m.request()()
	for key, o := range m.objects {
		if strings.HasPrefix(key, prefix) {
			all = append(all, store.Object{Ref: store.Ref{Key: key}, Size: int64(len(o.content)), Modified: o.modified})
		}
	}
	slices.SortFunc(all, func(a, b store.Object) int { return cmp.Compare(a.Key, b.Key) })
	m.requests += len(all) / 1000
	return all, nil
}

func (m *memory) Delete(_ context.Context, ref store.Ref) error {
	defer m.request()()
	err := m.fail("delete", ref.Key)
	if err == nil {
		delete(m.objects, ref.Key)
	}
	return err
}

func (m *memory) Retention(context.Context) (time.Duration, error) { return m.lock, nil }
func (m *memory) String() string                                   { return "memory" }
func (m *memory) Close()                                           {}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func succeeds(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func same[T any](t testing.TB, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %.500s, want %.500s", fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want))
	}
}

func says(t testing.TB, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Fatalf("got %v, want %q in it", got, want)
	}
}

// batchesOf reads the batches of a cut, as a restore does.
func batchesOf(x *format.Index, c format.Cut) (all []record.Batch) {
	for l := range x.Pieces(c.Copy, c.Start) {
		for rest := must(x.Read(context.Background(), l))[0]; len(rest) > 0; {
			b := record.Batch(rest[:record.Batch(rest).Length()])
			if rest = rest[len(b):]; b.NextOffset() > c.Start && b.BaseOffset() < c.End {
				all = append(all, b)
			}
		}
	}
	return all
}
