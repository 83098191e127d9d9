// Package endpoint serves the HTTP port of a node: /metrics, /healthz, /readyz, /insync, /findings, /groups and the profiles.
package endpoint

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/observe/metrics"
)

// Options configure the HTTP port of a node.
type Options struct {
	Node        observe.Node // its memory budget must exist
	Metrics     *metrics.Collector
	Findings    func(context.Context) finding.NodeReport
	Users       *httpserver.Login // nil if everybody may see everything
	Certificate *tls.Config       // nil for plain HTTP
	Connections int               // the limit of open connections
	Memory      *httpserver.Memory
	Log         *slog.Logger
}

// Server is the HTTP port of a node.
type Server struct {
	Options
	server  *httpserver.Server
	address net.Addr
}

// maxScrapes is how many answers to /metrics are made at a time: with many topics each takes much memory.
const maxScrapes = 4

// Serve begins to serve on a listener.
func Serve(l net.Listener, o Options) *Server {
	s := &Server{Options: o, address: l.Addr()}
	users := o.Users
	o.Metrics.AddFailedLogins()
	public := func(why ...string) []string {
		if users != nil && s.Node.Err() != nil { // the error of a disk has the name of a partition
			return []string{"the node has failed; its log says why"}
		}
		return why
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.metrics(o.Metrics, users))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if err := s.Node.Err(); err != nil {
			writeText(w, http.StatusServiceUnavailable, public(err.Error())...)
			return
		}
		writeText(w, http.StatusOK, "alive")
	})
	mux.Handle("GET /readyz", s.probe(users, func(w http.ResponseWriter, shows func(topic string) bool) {
		if why := s.Node.Unready(); len(why) > 0 {
			writeText(w, http.StatusServiceUnavailable, public(why...)...)
			return
		}
		writeText(w, http.StatusOK, append([]string{"ready"}, s.Node.Impaired(shows)...)...)
	}))
	mux.Handle("GET /insync", s.probe(users, func(w http.ResponseWriter, shows func(topic string) bool) {
		if why := append(s.Node.Unready(), s.Node.Behind(shows)...); len(why) > 0 {
			writeText(w, http.StatusServiceUnavailable, public(why...)...)
			return
		}
		writeText(w, http.StatusOK, "in sync")
	}))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		writeText(w, http.StatusOK, "Millrace", "", "/metrics  Prometheus metrics", "/healthz  liveness", "/readyz   readiness for clients, with the reason",
			"/insync   whether this node's replicas are in sync, so that another node may be stopped",
			"/findings the problems that this node has detected, as JSON",
			"/groups   the consumer groups that this node coordinates; /groups/NAME/explain why one has rebalanced")
	})
	mux.Handle(httpserver.ProfilesPath, s.profiles(users))
	of := http.NewServeMux()
	groups := func() *group.Coordinator { return observe.ServingGroups(o.Node) }
	serveGroups(of, groups, func(r *http.Request, name string) bool { return s.describes(r, api.ResGroup, name) })
	of.HandleFunc("GET /findings", s.findings)
	var guarded http.Handler = of
	if users != nil {
		guarded = users.Guard(httpserver.Config{Name: observerName, Log: s.Log}, of)
	}
	for _, pattern := range []string{"GET /groups", "GET /groups/", "GET /findings"} {
		mux.Handle(pattern, guarded)
	}
	probes := []string{"/healthz", "/readyz", "/insync"}
	s.server = httpserver.New(httpserver.Config{Name: observerName, MaxConnections: o.Connections, Probes: probes, Memory: o.Memory, Log: o.Log}, mux)
	s.server.Serve(l, o.Certificate)
	return s
}

// Addr returns the address that the port is bound to.
func (s *Server) Addr() net.Addr { return s.address }

const observerName = "node's HTTP port"

// probe answers every request with the same status. Where a node has users, it names only topics that the caller may describe.
func (s *Server) probe(users *httpserver.Login, respond func(w http.ResponseWriter, shows func(topic string) bool)) http.Handler {
	named := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		respond(w, func(topic string) bool { return s.describes(r, api.ResTopic, topic) })
	})
	if users == nil {
		return named
	}
	unnamed := func(w http.ResponseWriter) { respond(w, func(string) bool { return false }) }
	// A probe with a wrong password is delayed and logged, but a refusal would take the node out of service.
	refuse := func(w http.ResponseWriter, _ *http.Request, _ httpserver.Refusal) { unnamed(w) }
	return users.Guard(httpserver.Config{Name: observerName, Log: s.Log, Refuse: refuse}, named)
}

// metrics answers scrapes. Where a node has users, it names only the topics and groups that the caller may describe.
// With Describe on the cluster, the caller gets all names, as from DescribeLogDirs and ListGroups.
func (s *Server) metrics(all prometheus.Gatherer, users *httpserver.Login) http.Handler {
	known := s.scrapes(func(r *http.Request) ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		if s.describes(r, api.ResCluster, auth.ClusterName) {
			return families, err
		}
		return metrics.WithoutNames(families, func(kind api.ACLResource, name string) bool { return s.describes(r, kind, name) }), err
	})
	if users == nil {
		return known
	}
	known = users.Guard(httpserver.Config{Name: observerName, Log: s.Log}, known)
	anonymous := s.scrapes(func(*http.Request) ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		return metrics.WithoutNames(families, func(api.ACLResource, string) bool { return false }), err
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _, given := r.BasicAuth(); given {
			known.ServeHTTP(w, r)
			return
		}
		anonymous.ServeHTTP(w, r)
	})
}

// scrapes answers up to maxScrapes requests at a time with what gather returns for each.
func (s *Server) scrapes(gather func(*http.Request) ([]*dto.MetricFamily, error)) http.Handler {
	slots := make(chan struct{}, maxScrapes)
	options := promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, // one figure that is wrong takes no other away
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			options := options
			options.ErrorLog = &scrapeLog{log: slog.NewLogLogger(s.Log.Handler(), slog.LevelWarn)}
			promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return gather(r) }), options).ServeHTTP(w, r)
		default:
			writeText(w, http.StatusServiceUnavailable, fmt.Sprintf("%d scrapes are under way; try again later", maxScrapes))
		}
	})
}

// scrapeLog logs the first error of a scrape. Once the client has disconnected, every remaining metric fails alike.
type scrapeLog struct {
	log  promhttp.Logger
	once sync.Once
}

// Println implements promhttp.Logger.
func (l *scrapeLog) Println(parts ...any) {
	l.once.Do(func() {
		l.log.Println(parts...)
	})
}

// describes reports whether the client of a request may describe a group, a topic or the cluster.
func (s *Server) describes(r *http.Request, kind api.ACLResource, name string) bool {
	by := s.Node.Parts().Authorizer
	if by == nil {
		return true
	}
	user, _, _ := r.BasicAuth()
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return by.Shows(controller.Caller{Principal: "User:" + user, Host: host}, api.OpDescribe, kind, name)
}

// writeText answers in lines of text.
func writeText(w http.ResponseWriter, status int, lines ...string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	fmt.Fprintln(w, strings.Join(lines, "\n"))
}

// Close ends the listener and every connection, after a moment for answers that are under way.
func (s *Server) Close() error { return s.server.Close(250 * time.Millisecond) }

// findings answers GET /findings, also while the node starts.
func (s *Server) findings(w http.ResponseWriter, r *http.Request) {
	if !s.describes(r, api.ResCluster, auth.ClusterName) {
		writeText(w, http.StatusForbidden, "findings need permission to describe the cluster")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(s.Findings(r.Context()))
}
