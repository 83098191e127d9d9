package streams

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/millrace-io/millrace/streams/internal/state"
)

const (
	endOfTime    = math.MaxInt64 - 1
	pageBytes    = 256 << 10 // of a scan, for each partition
	queryTimeout = 10 * time.Second
)

// question is a query of one partition of a store. Instances send it to each other as JSON.
type question struct {
	Partition int32
	Key       []byte // or the first key of a scan
	From, To  int64
	Scan      bool
	Below     []byte // the key before which a scan ends; nil for none
	Token     string // see routes.Token
}

// page is the answer to a question.
type page struct {
	Entries []state.Entry
	Next    []byte // the key at which a scan continues; nil at its end
	// Incomplete has the reasons of Task.SetIncomplete.
	Incomplete string `json:",omitempty"`
}

// elsewhere is the error of a question for a partition that the instance at this address has.
type elsewhere string

func (e elsewhere) Error() string { return "the partition is at " + string(e) }
func (e elsewhere) Unwrap() error { return ErrNotReady }

// queried is a store of a running instance.
type queried struct {
	*instance
	store *store
}

func (a *App) queried(name string) (queried, error) {
	i := a.running.Load()
	if i == nil {
		return queried{}, errStopped
	}
	for _, s := range i.top.stores {
		if s.name == name && s.text.key != nil && len(s.nodes) > 0 {
			return queried{i, s}, nil
		}
	}
	return queried{}, refused{http.StatusNotFound, fmt.Sprintf("there is no store %q", name)}
}

// partitionCount is that of the store's input. Its subtopology may have more tasks.
func (s queried) partitionCount() int32 {
	if s.store.global != nil {
		return 1
	}
	return s.partitions[s.topicsOf(s.store.sources[0])[0]]
}

func (s queried) partitionOf(key []byte) int32 {
	if s.store.global != nil {
		return 0
	}
	window := s.store.codecs[0].(interface{ windowSuffix() int }).windowSuffix()
	return s.store.sources[0].partitioner.place(key[:len(key)-window], s.partitionCount())
}

// ask answers a question here, or has the instance with the partition answer it.
func (s queried) ask(ctx context.Context, q question) (page, error) {
	if err := ctx.Err(); err != nil {
		return page{}, err
	}
	found, err := s.askHere(q)
	if host, moved := errors.AsType[elsewhere](err); moved {
		return s.askAt(ctx, string(host), q)
	}
	return found, err
}

func (s queried) askHere(q question) (page, error) {
	s.reading.RLock() // the database stays open
	defer s.reading.RUnlock()
	switch {
	case s.closed:
		return page{}, errStopped
	case q.Partition < 0 || q.Partition >= s.partitionCount():
		return page{}, refused{http.StatusBadRequest, fmt.Sprintf("the store %q has no partition %d: check its partitioner", s.store.name, q.Partition)}
	case s.store.global != nil:
		return q.answer(s.global(s.store))
	}
	id := taskID{s.store.nodes[0].group, q.Partition}
	s.mu.Lock()
	db, runs, host := s.live[id], s.working[id], s.routes.hostOf(s.store.name, id)
	s.mu.Unlock()
	if db == nil || !runs {
		if host != "" && host != s.config.Address {
			return page{}, elsewhere(host)
		}
		return page{}, fmt.Errorf("%w: task %v runs elsewhere or is being restored: try again, and give all instances a Config.Address", ErrNotReady, id)
	}
	opened, err := s.store.openOn(state.View(db), id.partition)
	if err != nil {
		return page{}, err
	}
	found, err := q.answer(opened)
	found.Incomplete = s.app.gaps.of(id)
	return found, err
}

// askAt sends a question to another instance, which does not pass it on.
func (s queried) askAt(ctx context.Context, host string, q question) (found page, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	s.mu.Lock()
	q.Token = s.routes.Token
	s.mu.Unlock()
	body, _ := json.Marshal(q)
	address := "http://" + host + "/stores/" + url.PathEscape(s.store.name) + "/query"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return found, err
	}
	response, err := cmp.Or(s.config.QueryClient, http.DefaultClient).Do(request)
	if err != nil {
		return found, fmt.Errorf("%w: %w", ErrNotReady, err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		err = json.NewDecoder(response.Body).Decode(&found)
		return found, err
	}
	text, _ := io.ReadAll(io.LimitReader(response.Body, 1024))
	err = fmt.Errorf("%s answers %s: %s", address, response.Status, bytes.TrimSpace(text))
	staleToken := bytes.HasPrefix(text, []byte(notAMember)) // a rebalance changes it
	if response.StatusCode == http.StatusServiceUnavailable || staleToken {
		err = fmt.Errorf("%w: %w", ErrNotReady, err)
	}
	return found, err
}

// merge visits the entries of a scan over all partitions in the order of their keys, until visit returns false. At their end, it
// returns ErrIncomplete if a partition was.
func (s queried) merge(ctx context.Context, q question, visit func(state.Entry) bool) (err error) {
	pages := slices.Repeat([]page{{Next: append([]byte{}, q.Key...)}}, int(s.partitionCount()))
	reason := ""
	for {
		var first *page
		for n := range pages {
			p := &pages[n]
			if len(p.Entries) == 0 && p.Next != nil {
				q.Partition, q.Key = int32(n), p.Next
				if *p, err = s.ask(ctx, q); err != nil {
					return err
				}
				reason = cmp.Or(reason, p.Incomplete)
			}
			if len(p.Entries) > 0 && (first == nil || bytes.Compare(p.Entries[0].Key, first.Entries[0].Key) < 0) {
				first = p
			}
		}
		if first == nil {
			return incomplete(reason)
		}
		if !visit(first.Entries[0]) {
			return nil
		}
		first.Entries = first.Entries[1:]
	}
}

// answer looks a question up in one partition of a store.
func (q question) answer(in state.Store) (found page, err error) {
	one := func(value []byte, time int64, exists bool, err error) (page, error) {
		if !exists {
			return page{}, err
		}
		return page{Entries: []state.Entry{{Key: q.Key, Value: value, Time: time}}}, err
	}
	switch in := in.(type) {
	case *state.KeyValues:
		if q.Scan {
			return q.scan(in)
		}
		return one(in.Get(q.Key))
	case *state.Versions:
		return one(in.Get(q.Key, q.To))
	case *state.Windows:
		found.Entries, err = in.Fetch(q.Key, q.From, q.To)
	case *state.Sessions:
		found.Entries, err = in.Find(q.Key, q.From, q.To)
	}
	return found, err
}

func (q question) scan(in *state.KeyValues) (found page, err error) {
	if q.Below != nil && bytes.Compare(q.Key, q.Below) >= 0 {
		return found, nil
	}
	size := 0
	err = in.Scan(q.Key, q.Below, func(e state.Entry) bool {
		if size >= pageBytes {
			found.Next = e.Key
			return false
		}
		size += len(e.Key) + len(e.Value) + recordOverhead
		found.Entries = append(found.Entries, e)
		return true
	})
	return found, err
}
