package streams

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/millrace-io/millrace/streams/codec"
)

// text parses a store's keys from a URL, and formats its values as JSON.
type text struct {
	key   func(string) ([]byte, error)
	value func([]byte) (any, error)
}

// texts builds a text from the store's codecs. A key is written as JSON, except that a string needs no quotes.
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

// found is an entry as a query returns it.
type found struct {
	Value any    `json:"value"`
	Time  int64  `json:"time"`
	Start *int64 `json:"start,omitempty"`
	End   *int64 `json:"end,omitempty"`
	// Incomplete has the reasons of Task.SetIncomplete.
	Incomplete string `json:"incomplete,omitempty"`
}

// Handler answers questions about the stores while the application runs, from committed state only:
//
//	GET /stores/NAME?key=KEY            {"value":3,"time":1795649839404}
//	GET /stores/NAME?key=KEY&from=&to=  the windows that begin, or the sessions that lie, within these times
//	GET /metrics                        what the application did, for Prometheus
//	GET /ready                          200 if App.Ready, otherwise 503
//	POST /stores/NAME/query             for the StoreReader of another instance; other callers cannot list a store
//
// An instance that does not have the key redirects to the one that has it, if that has a Config.Address.
func (a *App) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", a.metrics)
	mux.HandleFunc("GET /ready", a.serveReady)
	mux.HandleFunc("GET /stores/{name}", serveStore(a, queried.serveKey))
	mux.HandleFunc("POST /stores/{name}/query", serveStore(a, queried.serveQuestion))
	return mux
}

// serveStore makes a handler of a function whose answer is sent as JSON.
func serveStore[T any](a *App, serve func(queried, *http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var answer T
		s, err := a.queried(r.PathValue("name"))
		if err == nil {
			answer, err = serve(s, r)
		}
		var problem refused
		var host elsewhere
		switch {
		case errors.As(err, &problem):
			http.Error(w, problem.why, problem.code)
		case errors.As(err, &host) && r.Method != http.MethodPost:
			http.Redirect(w, r, "http://"+string(host)+r.URL.RequestURI(), http.StatusTemporaryRedirect)
		case errors.Is(err, ErrNotReady):
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		default:
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(answer)
		}
	}
}

// refused is a question without an answer.
type refused struct {
	code int
	why  string
}

func (r refused) Error() string { return r.why }

const maxQuestionBytes = 4 << 20

const notAMember = "only the current members of the application's group may list a store"

func (s queried) serveQuestion(r *http.Request) (page, error) {
	var q question
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxQuestionBytes)).Decode(&q); err != nil {
		return page{}, refused{http.StatusBadRequest, err.Error()}
	}
	s.mu.Lock()
	member := s.routes.permitsScan(q.Token)
	s.mu.Unlock()
	if q.Scan && !member {
		return page{}, refused{http.StatusForbidden, notAMember}
	}
	return s.askHere(q)
}

// serveKey returns one found, or a list of them for windows and sessions.
func (s queried) serveKey(r *http.Request) (any, error) {
	q, err := s.questionOf(r.URL.Query())
	if err != nil {
		return nil, refused{http.StatusBadRequest, err.Error()}
	}
	answer, err := s.askHere(q)
	if err != nil {
		return nil, err
	}
	all, single := []found{}, s.store.kind == keyValues || s.store.kind == versions
	for _, e := range answer.Entries {
		v, err := s.store.text.value(e.Value)
		if err != nil || single {
			return found{Value: v, Time: e.Time, Incomplete: answer.Incomplete}, err
		}
		f := found{Value: v, Time: e.Time, Start: &e.Start, Incomplete: answer.Incomplete}
		if s.store.kind == sessions {
			f.End = &e.End
		}
		all = append(all, f)
	}
	if len(all) == 0 && answer.Incomplete != "" {
		return nil, refused{http.StatusServiceUnavailable, incomplete(answer.Incomplete).Error()}
	}
	if single {
		return nil, refused{http.StatusNotFound, "the store does not have the key"}
	}
	return all, nil
}

func (s queried) questionOf(query url.Values) (q question, err error) {
	if !query.Has("key") {
		return q, errors.New("which key? Add ?key=…")
	}
	if q.Key, err = s.store.text.key(query.Get("key")); err != nil {
		return q, err
	}
	q.Partition, q.To = s.partitionOf(q.Key), endOfTime
	for name, bound := range map[string]*int64{"from": &q.From, "to": &q.To} {
		if text := query.Get(name); text != "" {
			if *bound, err = strconv.ParseInt(text, 10, 64); err != nil {
				return q, errors.New(name + " is a time in ms since 1970")
			}
		}
	}
	return q, nil
}
