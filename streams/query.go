package streams

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/streams/codec"
	"github.com/millrace-io/millrace/streams/state"
)

// text parses a store's keys from a URL, and formats its values as JSON.
type text struct {
	key   func(string) ([]byte, error)
	value func([]byte) (any, error)
}

// texts makes them from the store's codecs. A key is what it is in JSON; a string needs no quotes.
func texts[K, V any](key codec.Codec[K], value codec.Codec[V]) text {
	return text{func(s string) ([]byte, error) {
		var k K
		if plain, ok := any(&k).(*string); ok {
			*plain = s
		} else if plain, ok := any(&k).(*[]byte); ok {
			*plain = []byte(s)
		} else if err := json.Unmarshal([]byte(s), &k); err != nil {
			return nil, fmt.Errorf("the key is not a %T in JSON: %w", k, err)
		}
		return key.Append([]byte{}, k) // not nil, which has no partition
	}, func(b []byte) (any, error) {
		v, err := value.Decode(b)
		if plain, ok := any(v).([]byte); ok {
			return string(plain), err
		}
		return v, err
	}}
}

// counts are what the application did since its start.
type counts struct{ records, dropped, commits, aborts, restored atomic.Int64 }

// found is an entry as a query returns it.
type found struct {
	Value any    `json:"value"`
	Time  int64  `json:"time"`
	Start *int64 `json:"start,omitempty"`
	End   *int64 `json:"end,omitempty"`
}

// Handler answers questions about the stores while the application runs, from committed state only:
//
//	GET /stores/NAME?key=KEY            {"value":3,"time":1795649839404}
//	GET /stores/NAME?key=KEY&from=&to=  the windows that begin, or the sessions that lie, within these times
//	GET /metrics                        what the application did, for Prometheus
//
// An instance that does not have the key redirects to the one that has it, if that has a Config.Address.
func (a *App) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", a.metrics)
	mux.HandleFunc("GET /stores/{name}", func(w http.ResponseWriter, r *http.Request) {
		i := a.running.Load()
		if i == nil {
			http.Error(w, "the application does not run now", http.StatusServiceUnavailable)
			return
		}
		answer, elsewhere, err := i.ask(r.PathValue("name"), r.URL.Query())
		var problem refused
		switch {
		case errors.As(err, &problem):
			http.Error(w, problem.why, problem.code)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		case elsewhere != "":
			http.Redirect(w, r, "http://"+elsewhere+r.URL.RequestURI(), http.StatusTemporaryRedirect)
		default:
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(answer)
		}
	})
	return mux
}

// refused is a question without an answer.
type refused struct {
	code int
	why  string
}

func (r refused) Error() string { return r.why }

func (i *instance) ask(name string, query url.Values) (answer any, elsewhere string, err error) {
	var s *store
	for _, other := range i.top.stores {
		if other.name == name && other.text.key != nil {
			s = other
		}
	}
	if s == nil {
		return nil, "", refused{http.StatusNotFound, fmt.Sprintf("there is no store %q", name)}
	}
	if !query.Has("key") {
		return nil, "", refused{http.StatusBadRequest, "which key? Add ?key=…"}
	}
	key, err := s.text.key(query.Get("key"))
	if err != nil {
		return nil, "", refused{http.StatusBadRequest, err.Error()}
	}
	bounds := [2]int64{0, 1<<63 - 2}
	for n, bound := range []string{"from", "to"} {
		if text := query.Get(bound); text != "" {
			if bounds[n], err = strconv.ParseInt(text, 10, 64); err != nil {
				return nil, "", refused{http.StatusBadRequest, bound + " is a time in ms since 1970"}
			}
		}
	}
	i.reading.RLock() // the database stays open
	defer i.reading.RUnlock()
	if i.closed {
		return nil, "", refused{http.StatusServiceUnavailable, "the application ends"}
	}
	if s.global != nil {
		answer, err = s.lookup(i.global(s), key, bounds)
		return answer, "", err
	}
	group := s.nodes[0].group
	place := kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: key}, int(i.tasks[group]))
	id := taskID{group, int32(place)}
	i.mu.Lock()
	db, host, runs := i.live[id], i.hosts[id], i.runs(id)
	i.mu.Unlock()
	if !runs {
		if host != "" && host != i.config.Address {
			return nil, host, nil
		}
		return nil, "", refused{http.StatusServiceUnavailable, fmt.Sprintf("task %v, which has the key, runs elsewhere or is on its way: try again, and give all instances a Config.Address", id)}
	}
	opened, err := s.openOn(state.View(db), id.partition)
	if err != nil {
		return nil, "", err
	}
	answer, err = s.lookup(opened, key, bounds)
	return answer, "", err
}

// runs reports whether a thread here runs the task. The caller holds the lock.
func (i *instance) runs(id taskID) bool { return i.live[id] != nil && i.working[id] }

func (s *store) lookup(in state.Store, key []byte, bounds [2]int64) (any, error) {
	one := func(value []byte, time int64, ok bool, err error) (any, error) {
		if err != nil || !ok {
			return nil, errors.Join(err, missing(ok))
		}
		v, err := s.text.value(value)
		return found{Value: v, Time: time}, err
	}
	var entries []state.Entry
	var err error
	switch in := in.(type) {
	case *state.KeyValues:
		return one(in.Get(key))
	case *state.Versions:
		return one(in.Get(key, bounds[1]))
	case *state.Windows:
		entries, err = in.Fetch(key, bounds[0], bounds[1])
	case *state.Sessions:
		entries, err = in.Find(key, bounds[0], bounds[1])
	}
	all := []found{}
	for _, e := range entries {
		v, err := s.text.value(e.Value)
		if err != nil {
			return nil, err
		}
		f := found{Value: v, Time: e.Time, Start: &e.Start}
		if s.kind == sessions {
			f.End = &e.End
		}
		all = append(all, f)
	}
	return all, err
}

func missing(ok bool) error {
	if ok {
		return nil
	}
	return refused{http.StatusNotFound, "the store does not have the key"}
}
