package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/console/rights"
	"github.com/millrace-io/millrace/internal/services/console/signon"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// site is what all clusters of a console share: the public URL, the authentication and the permissions.
//
//	request ─▶ base path ─▶ host, origin ─▶ sign-on ─▶ cluster ─▶ route ─▶ right ─▶ handler ─▶ log of changes
//	                        httpserver      signon/    site.go    rest.go  permit.go           audit.go
type site struct {
	cfg      Config
	url      *url.URL // as browsers see it; empty where Config.URL is
	clusters []*Console
	policy   *smallfile.Watched[*rights.Policy] // nil: every user has all rights
	gate     *signon.Gate                       // nil without sign-on
	tenants  tenancy.Pool[*Console]
	changing resourceLocks
	handler  http.Handler
}

// clustersPath is the path prefix of each cluster in a console that has several.
const clustersPath = "/clusters/"

var errSignIn = fault{http.StatusUnauthorized, "SIGN_IN"}

func newSite(cfg Config) (s *site, err error) {
	s = &site{cfg: cfg, changing: resourceLocks{held: map[resourceKey]chan struct{}{}}}
	if s.url, err = publicURL(cfg.URL); err != nil {
		return nil, err
	}
	ids, err := cfg.clusterIDs()
	if err != nil {
		return nil, err
	}
	if cfg.RightsFile != "" {
		s.policy, err = smallfile.WatchFile(cfg.RightsFile, func(path string) (*rights.Policy, error) { return rights.ReadFile(path, ids) })
		if err != nil {
			return nil, fmt.Errorf("the rights file: %w", err)
		}
	}
	switch {
	case cfg.SignOn == nil:
		return s, nil
	case cfg.URL == "":
		return nil, errors.New("sign-on needs the public URL of the console, to which the identity provider sends browsers back")
	case s.policy == nil:
		return nil, errors.New("sign-on needs a rights file; without one, every user of the identity provider would have all rights")
	}
	s.gate, err = signon.New(*cfg.SignOn, signon.Site{URL: s.url, Log: cfg.Log, Notice: s.notice,
		Admits: func(name string, groups []string) bool {
			return len(s.clustersOf(httpserver.Identity{Name: name, Groups: groups})) > 0
		},
		Expired: func(w http.ResponseWriter, r *http.Request) {
			s.clusters[0].fail(w, r, errSignIn.with("You are not signed in, or your session has ended. Reload the page."))
		}})
	if err != nil {
		return nil, fmt.Errorf("sign-on: %w", err)
	}
	return s, nil
}

func publicURL(text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if text == "" {
		return u, err
	}
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(text, "?#%") ||
		slices.ContainsFunc(strings.Split(u.Path, "/")[1:], func(part string) bool { return !isSegment(part) }) {
		return nil, fmt.Errorf("the public URL is %q; it is a URL such as https://tools.example.com/kafka", text)
	}
	return u, nil
}

// isSegment reports whether a text can stand as it is in a path and in HTML.
func isSegment(text string) bool {
	return strings.Trim(text, ".") != "" && !strings.ContainsFunc(text, func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '-' || r == '_' || r == '.')
	})
}

// root is the path below which browsers find a cluster, without a slash at the end.
func (c *Console) root() string {
	if c.id == "" {
		return c.site.url.Path
	}
	return c.site.url.Path + clustersPath + c.id
}

// routes returns the handler of the whole console.
func (s *site) routes() (http.Handler, error) {
	files, err := newPages(s.cfg.UI)
	if err != nil {
		return nil, err
	}
	for _, c := range s.clusters {
		c.handler = c.routes(files.below(c.root()))
	}
	s.poolTenants(files)
	var inner http.Handler = http.HandlerFunc(s.dispatch)
	if s.cfg.Profiles {
		inner = s.guardProfiles(inner)
	}
	if s.gate != nil {
		inner = s.gate.Guard(inner)
	}
	// DNS rebinding would give other sites access to a console without a login.
	entry := httpserver.Config{Name: "console", AnyHost: s.cfg.Login || s.gate != nil, Hosts: s.cfg.Hosts, OnlyHosts: true, JSON: true,
		HostKey: "host.name in its properties file",
		Refuse: func(w http.ResponseWriter, r *http.Request, why httpserver.Refusal) {
			s.clusters[0].fail(w, r, fault{why.Status, why.Code}.with("%s", why.Message))
		}}
	if s.url.Host != "" { // a proxy may send its own name as the host, or that of the console
		entry.Hosts, entry.Origins = append(slices.Clone(entry.Hosts), s.url.Hostname()), []string{s.url.Scheme + "://" + s.url.Host}
	}
	guarded := entry.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path { // notices and probes need these without a session
		case noticeStylePath:
			serveNoticeStyle(w)
		case "/icon.svg":
			files.ServeHTTP(w, r)
		default:
			inner.ServeHTTP(w, r)
		}
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, h := range headers {
			w.Header().Set(h[0], h[1])
		}
		serveBelow(w, r, s.url.Path, s.url.Path, guarded)
	}), nil
}

// serveBelow hands a request on without a prefix of its path, which a proxy may have removed already. Browsers know the prefix as root.
func serveBelow(w http.ResponseWriter, r *http.Request, prefix, root string, next http.Handler) {
	switch {
	case prefix != "" && r.URL.Path == prefix:
		http.Redirect(w, r, root+"/", http.StatusFound)
	case strings.HasPrefix(r.URL.Path, prefix+"/"):
		http.StripPrefix(prefix, next).ServeHTTP(w, r)
	default:
		next.ServeHTTP(w, r)
	}
}

// dispatch finds the cluster of a request. Without one in its path, the API is that of the first cluster, and a page is that of the
// user's first.
func (s *site) dispatch(w http.ResponseWriter, r *http.Request) {
	first, own := s.clusters[0], s.clustersOf(s.identity(r))
	rest, named := strings.CutPrefix(r.URL.Path, clustersPath)
	id, rest, _ := strings.Cut(rest, "/")
	if named = named && first.id != ""; !named {
		rest = strings.TrimPrefix(r.URL.Path, "/")
	}
	i := slices.IndexFunc(own, func(c *Console) bool { return c.id == id })
	switch caller := tenancy.CallerOf(r.Context()); {
	case caller != nil && (isAPI(r.URL.Path) || first.id != ""):
		s.serveTenant(w, r, caller)
	case named && i >= 0:
		serveBelow(w, r, clustersPath+id, own[i].root(), own[i].handler)
	case named && isAPI("/"+rest): // the same for a cluster that is not the user's
		first.fail(w, r, errNotFound.with("There is no cluster %.100q for your user.", id))
	case named:
		s.notice(w, http.StatusNotFound, "No such cluster", fmt.Sprintf("There is no cluster %.100q for your user.", id), "Go to the console", "/")
	case isAPI(r.URL.Path):
		first.handler.ServeHTTP(w, r)
	case len(own) == 0:
		if end := signon.SignOut(r); end != nil { // so that another user can sign in
			end(w)
		}
		s.notice(w, http.StatusForbidden, "No access", "Your user has no permissions in this console.", "Try again", "/")
	case first.id == "":
		first.handler.ServeHTTP(w, r)
	default:
		http.Redirect(w, r, own[0].root()+r.URL.RequestURI(), http.StatusFound)
	}
}

// identity returns the user of a request. It has no name where the request has passed no login.
func (s *site) identity(r *http.Request) httpserver.Identity {
	user, verified := httpserver.IdentityOf(r)
	if !verified && s.cfg.Login { // the caller's own handler has checked the password
		user.Name, _, _ = r.BasicAuth()
	}
	return user
}

// clustersOf returns the clusters in which a user has a right.
func (s *site) clustersOf(user httpserver.Identity) []*Console {
	return slices.DeleteFunc(slices.Clone(s.clusters), func(c *Console) bool { return len(c.permit(user).access.Grant) == 0 })
}

func (c *Console) sessionRoutes() []route {
	return []route{
		jsonRoute("GET /api/session", anyRight, c.showSession),
		jsonRoute("POST /api/session/end", anyRight, c.endSession),
	}
}

// sessionView is the answer of GET /api/session.
type sessionView struct {
	User     *string           `json:"user"`
	SignOut  bool              `json:"signOut"` // the user can
	Cluster  string            `json:"cluster"`
	Clusters []clusterLink     `json:"clusters"` // of the user; empty in a console of one cluster
	Rights   []rightLine       `json:"rights"`
	ACLs     []allowedControls `json:"acls,omitzero"` // of a Kafka principal: a page also needs the exact level among these
}

type clusterLink struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	URL  string `json:"url"`
}

type rightLine struct {
	Kind    string `json:"kind"`
	Level   string `json:"level"`
	Pattern string `json:"pattern"`
}

// showSession asks no broker, so that a user can leave a cluster that is down.
func (c *Console) showSession(r *call) (any, error) {
	p := permitOf(r.Request)
	v := sessionView{User: r.user(), Cluster: c.id, Clusters: []clusterLink{}}
	v.SignOut = signon.SignOut(r.Request) != nil || c.site.gate != nil && c.site.gate.Has(r.Request)
	for _, other := range c.site.clustersOf(p.user) {
		if other.id != "" {
			v.Clusters = append(v.Clusters, clusterLink{other.id, cmp.Or(other.cfg.Name, other.id), other.root() + "/"})
		}
	}
	for _, rule := range p.access.Grant {
		v.Rights = append(v.Rights, rightLine{rule.Kind.String(), rule.Level.String(), string(rule.Pattern)})
	}
	if p.caller != nil {
		v.ACLs = c.offers(r.ctx, p)
	}
	return v, nil
}

func (c *Console) endSession(r *call) (any, error) {
	if end := signon.SignOut(r.Request); end != nil {
		end(r.w)
		return map[string]string{"url": c.site.url.Path + "/"}, nil
	}
	if c.site.gate == nil {
		return nil, errNotFound.with("This request has no session to end.")
	}
	return map[string]string{"url": c.site.gate.End(r.w, r.Request)}, nil
}
