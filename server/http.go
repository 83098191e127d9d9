package server

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/millrace-io/millrace/internal/front"
	"github.com/millrace-io/millrace/internal/keystore"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// observer is the node as operators and their tools see it, on one HTTP port: /metrics, /healthz, /readyz, /insync,
// /findings and /groups (http_groups.go).
type observer struct {
	*front.Server
	address net.Addr
}

// scrapesMost is how many answers to /metrics are made at a time: with many topics each takes much memory.
const scrapesMost = 4

// newObserver begins to serve.
func (s *Server) newObserver(l net.Listener, certificate *tls.Config, figures *prometheus.Registry, groups func() *group.Coordinator) *observer {
	users := s.users()
	figures.MustRegister(failedLogins{})
	public := func(why ...string) []string {
		if users != nil && s.Err() != nil { // the error of a disk has the name of a partition
			return []string{"the node has failed; its log says why"}
		}
		return why
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.metrics(figures, users))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if err := s.Err(); err != nil {
			say(w, http.StatusServiceUnavailable, public(err.Error())...)
			return
		}
		say(w, http.StatusOK, "alive")
	})
	mux.Handle("GET /readyz", s.probe(users, func(w http.ResponseWriter, shows func(topic string) bool) {
		if why := s.Unready(); len(why) > 0 {
			say(w, http.StatusServiceUnavailable, public(why...)...)
			return
		}
		say(w, http.StatusOK, append([]string{"ready"}, s.impaired(shows)...)...)
	}))
	mux.Handle("GET /insync", s.probe(users, func(w http.ResponseWriter, shows func(topic string) bool) {
		if why := append(s.Unready(), s.behind(shows)...); len(why) > 0 {
			say(w, http.StatusServiceUnavailable, public(why...)...)
			return
		}
		say(w, http.StatusOK, "in sync")
	}))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		say(w, http.StatusOK, "Millrace", "", "/metrics  figures for Prometheus", "/healthz  is the process well", "/readyz   should clients be sent here, and if not, why",
			"/insync   has this node all that it is to have, so that another one may be stopped",
			"/findings what this node sees that is wrong, as JSON",
			"/groups   the consumer groups that this node coordinates; /groups/NAME/explain why one has rebalanced")
	})
	mux.Handle(front.ProfilesPath, s.profiles(users))
	of := http.NewServeMux()
	serveGroups(of, groups, func(r *http.Request, name string) bool { return s.describes(r, api.ResGroup, name) })
	of.Handle("GET /findings", s.node.findings)
	var guarded http.Handler = of
	if users != nil {
		guarded = users.Guard(front.Config{Name: observerName, Log: s.log}, of)
	}
	for _, pattern := range []string{"GET /groups", "GET /groups/", "GET /findings"} {
		mux.Handle(pattern, guarded)
	}
	o := &observer{
		Server: front.New(front.Config{
			Name: observerName, Places: httpConnections, Probes: []string{"/healthz", "/readyz", "/insync"}, Memory: front.NewMemory(s.cfg.MemoryBudget/8, s.node.budget), Log: s.log,
		}, mux),
		address: l.Addr(),
	}
	o.Serve(l, certificate)
	return o
}

const observerName = "node's HTTP port"

// probe answers every request with the same status. Where a node has users, it names only topics that the caller may describe.
func (s *Server) probe(users *front.Login, answer func(w http.ResponseWriter, shows func(topic string) bool)) http.Handler {
	named := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer(w, func(topic string) bool { return s.describes(r, api.ResTopic, topic) })
	})
	if users == nil {
		return named
	}
	unnamed := func(w http.ResponseWriter) { answer(w, func(string) bool { return false }) }
	// A probe with a wrong password is delayed and logged, but a refusal would take the node out of service.
	refuse := func(w http.ResponseWriter, _ *http.Request, _ front.Refusal) { unnamed(w) }
	return users.Guard(front.Config{Name: observerName, Log: s.log, Refuse: refuse}, named)
}

// metrics answers scrapes. Where a node has users, it names only the topics and groups that the caller may describe.
// With Describe on the cluster, the caller gets all names, as from DescribeLogDirs and ListGroups.
func (s *Server) metrics(all *prometheus.Registry, users *front.Login) http.Handler {
	known := s.scrapes(func(r *http.Request) ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		if s.describes(r, api.ResCluster, auth.ClusterName) {
			return families, err
		}
		return withoutNames(families, func(kind api.ACLResource, name string) bool { return s.describes(r, kind, name) }), err
	})
	if users == nil {
		return known
	}
	known = users.Guard(front.Config{Name: observerName, Log: s.log}, known)
	anonymous := s.scrapes(func(*http.Request) ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		return withoutNames(families, func(api.ACLResource, string) bool { return false }), err
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _, given := r.BasicAuth(); given {
			known.ServeHTTP(w, r)
			return
		}
		anonymous.ServeHTTP(w, r)
	})
}

// scrapes answers up to scrapesMost requests at a time with what gather returns for each.
func (s *Server) scrapes(gather func(*http.Request) ([]*dto.MetricFamily, error)) http.Handler {
	places := make(chan struct{}, scrapesMost)
	options := promhttp.HandlerOpts{
		ErrorLog:      slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
		ErrorHandling: promhttp.ContinueOnError, // one figure that is wrong takes no other away
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
			promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return gather(r) }), options).ServeHTTP(w, r)
		default:
			say(w, http.StatusServiceUnavailable, fmt.Sprintf("%d scrapes are under way; try again later", scrapesMost))
		}
	})
}

// failedLogins collects the logins that HTTP servers of this process have refused.
type failedLogins struct{}

var httpFailedLogins = desc("millrace_http_failed_logins_total", "Logins that a server of HTTP in this process refused.", "server")

func (failedLogins) Describe(out chan<- *prometheus.Desc) { out <- httpFailedLogins }

func (failedLogins) Collect(out chan<- prometheus.Metric) {
	for server, n := range front.FailedLogins() {
		out <- prometheus.MustNewConstMetric(httpFailedLogins, prometheus.CounterValue, float64(n), server)
	}
}

// users returns the login of a node whose clients log in or need rights: that of its Kafka users. Nil: everybody may see all.
func (s *Server) users() *front.Login {
	if !slices.ContainsFunc(s.cfg.Listeners, Listener.logsIn) && strings.TrimSpace(s.cfg.values.text("authorizer.class.name")) == "" {
		return nil
	}
	return &front.Login{Realm: "Millrace", Message: "The names of groups need a login: that of a Kafka user with a password, who may describe them.", Check: func(_ *http.Request, name, password string) bool {
		return slices.ContainsFunc(s.sockets, func(k *socket) bool { return k.sasl != nil && k.sasl.Password(name, password) })
	}}
}

// describes reports whether the client of a request may describe a group, a topic or the cluster.
func (s *Server) describes(r *http.Request, kind api.ACLResource, name string) bool {
	by := s.node.authorizer
	if by == nil {
		return true
	}
	user, _, _ := r.BasicAuth()
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return by.Shows(controller.Caller{Principal: "User:" + user, Host: host}, api.OpDescribe, kind, name)
}

// certificate returns what the HTTP port shows, the node's own; nil: it does not speak TLS.
func (c *Config) certificate() (*tls.Config, error) {
	if !c.httpTLS {
		return nil, nil
	}
	static := c.Static()
	own, err := keystore.Renewed(func(key string) (string, bool) {
		text, set := static[key]
		return text, set && key != "ssl.client.auth"
	})
	if err != nil {
		return nil, fmt.Errorf("http.listeners speaks TLS: %w", err)
	}
	return own, nil
}

// say answers in lines of text.
func say(w http.ResponseWriter, status int, lines ...string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	fmt.Fprintln(w, strings.Join(lines, "\n"))
}

// Close ends the listener and every connection, after a moment for answers that are under way.
func (o *observer) Close() error { return o.Server.Close(250 * time.Millisecond) }
