//go:build unix

package serve

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/mirror"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/console/signon"
)

// consoleFile is a parsed properties file.
type consoleFile struct {
	console.Config
	listeners []*httpserver.Address
	authentication
	inert  []string
	enrols bool // the clusters report when this console goes silent; false for a one-off run from flags
}

func loadConsoleFile(file string) (*consoleFile, error) {
	p, err := dial.LoadUnder(file, nil)
	if err != nil {
		return nil, err
	}
	f := &consoleFile{}
	if err := f.read(p); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	f.enrols = true
	return f, nil
}

func (f *consoleFile) read(p dial.Properties) (err error) {
	ids := config.ParseList(p["clusters"])
	clusters, err := keysByCluster(p, ids)
	if err != nil {
		return err
	}
	if len(ids) == 0 {
		only, err := f.readCluster("", clusters[""])
		if err != nil {
			return err
		}
		f.Config = f.Of(only)
	}
	for _, id := range ids {
		one, err := f.readCluster(id, clusters[id])
		if err != nil {
			return fmt.Errorf("cluster.%s: %w", id, err)
		}
		f.Clusters = append(f.Clusters, one)
	}
	f.Hosts, f.URL, f.RightsFile = config.ParseList(p["host.name"]), strings.TrimSpace(p["public.url"]), strings.TrimSpace(p["rights.file"])
	if f.ReadOnly, err = readOnlyOf(p); err != nil {
		return err
	}
	if err := f.readLogins(p); err != nil {
		return err
	}
	return f.listen(p)
}

// keysByCluster refuses unknown keys, and returns those of each cluster without their prefix. The only cluster has the id "".
func keysByCluster(p dial.Properties, ids []string) (map[string]dial.Properties, error) {
	clusters := map[string]dial.Properties{"": {}}
	for _, id := range ids {
		clusters[id] = dial.Properties{}
	}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		rest, ofCluster := strings.CutPrefix(key, "cluster.")
		id, own, named := strings.Cut(rest, ".")
		_, _, isClient := splitServiceKey(key)
		switch ofOnly := isClient || key == "cluster.name" || key == "mirror.file" || key == command.BackupKey; {
		case slices.Contains(consoleKeys.names(httpserver.Keys...), key), isProviderConnection(key), tenancy.IsKey(key):
		case ofOnly && len(ids) > 0:
			return nil, fmt.Errorf("%s does not go with the key clusters; write cluster.%s.%s", key, ids[0], rest)
		case ofOnly:
			clusters[""][rest] = p[key]
		case ofCluster && named && !slices.Contains(ids, id):
			return nil, fmt.Errorf("%q is not a setting of a console, since the key clusters does not list %s", key, id)
		case ofCluster && named:
			if _, _, isClient := splitServiceKey(own); !isClient && !slices.Contains(clusterKeys.names(), own) {
				return nil, unknownConsoleKey(key, "cluster."+id+".", clusterKeys.names())
			}
			clusters[id][own] = p[key]
		default:
			return nil, unknownConsoleKey(key, "", append([]string{"cluster.name", "mirror.file", command.BackupKey}, consoleKeys.names(httpserver.Keys...)...))
		}
	}
	return clusters, nil
}

func unknownConsoleKey(key, prefix string, known []string) error {
	if near := config.Nearest(strings.TrimPrefix(key, prefix), slices.Values(known)); near != "" {
		return fmt.Errorf("%q is not a setting of a console; did you mean %s%s?", key, prefix, near)
	}
	return fmt.Errorf("%q is not a setting of a console; keys of the cluster's client have the prefix kafka, as in %skafka.bootstrap.servers", key, prefix)
}

// readCluster reads the keys of one cluster.
func (f *consoleFile) readCluster(id string, p dial.Properties) (k console.Cluster, err error) {
	services := map[string]dial.Properties{}
	for key, value := range p {
		if name, of, isClient := splitServiceKey(key); isClient {
			if services[name] == nil {
				services[name] = dial.Properties{}
			}
			services[name][of] = value
		}
	}
	kafka := services["kafka"]
	delete(services, "kafka")
	if id != "" && kafka["bootstrap.servers"] == "" { // the default would show one cluster under several names
		return k, errors.New("kafka.bootstrap.servers is not set")
	}
	if kafka == nil {
		kafka = dial.Properties{}
	}
	inert, err := kafka.Check()
	if f.inert = append(f.inert, inert...); err == nil {
		k.Kafka, err = kafka.Options()
	}
	if err != nil {
		return k, fmt.Errorf("kafka: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s, err := consoleService(name, services[name])
		switch {
		case err != nil:
			return k, err
		case name == "schema.registry":
			k.Registry = s
		case name == "node":
			k.Nodes = s
		default:
			s.Name = strings.TrimPrefix(name, "connect.")
			k.Connect = append(k.Connect, *s)
		}
	}
	if file := strings.TrimSpace(p["mirror.file"]); file != "" {
		if k.Flows, err = mirror.Flows(file); err != nil {
			return k, fmt.Errorf("mirror.file: %w", err)
		}
		if k.Failover, err = mirror.Failover(file); err != nil {
			return k, fmt.Errorf("mirror.file: %w", err)
		}
	}
	k.ID, k.Name, k.Backup = id, strings.TrimSpace(p["name"]), strings.TrimSpace(p[command.BackupKey])
	k.ReadOnly, err = readOnlyOf(p)
	return k, err
}

func readOnlyOf(p dial.Properties) (bool, error) {
	on, err := config.ParseBool(cmp.Or(p["read.only"], "false"))
	if err != nil {
		return false, fmt.Errorf("read.only: %w", err)
	}
	return on, nil
}

// readLogins reads the password file and the sign-on. With both, a request with a password goes to the file, and any other to the provider.
func (f *consoleFile) readLogins(p dial.Properties) (err error) {
	err = cmp.Or(refuseCertificates(p), refuseWithKafka(p, "a Kafka user belongs to one cluster", "clusters"),
		refuseWithKafka(p, "single sign-on gives no Kafka credentials; run a second console for it", "oidc.issuer"))
	if err != nil {
		return err
	}
	own := dial.Properties{}
	for key, value := range p {
		if name, found := strings.CutPrefix(key, "kafka."); found {
			own[name] = value
		}
	}
	inert, err := f.readAuthentication(p, own, "/icon.svg")
	if err != nil {
		return err
	}
	f.inert = append(f.inert, inert...)
	if f.SignOn, err = readSignOn(p); err != nil {
		return err
	}
	f.Login, f.ViewerGroups = f.login != nil || f.kafka != nil, config.ParseList(p["read.only.roles"])
	switch {
	case len(f.ViewerGroups) > 0 && !f.Login && f.SignOn == nil:
		return errors.New("read.only.roles needs authentication.method=BASIC, or oidc.issuer")
	case f.SignOn == nil:
	case p["authentication.skip.paths"] != "" || p["authentication.roles"] != "":
		return errors.New("authentication.skip.paths and authentication.roles do not go with oidc.issuer; use rights.file")
	case f.Login:
		f.login.Free = func(r *http.Request) bool {
			_, _, given := r.BasicAuth()
			return !given
		}
	}
	return nil
}

// isProviderConnection reports whether a key is one of the connection to the identity provider, which is that of any service.
func isProviderConnection(key string) bool {
	return strings.HasPrefix(key, "oidc.ssl.") || strings.HasPrefix(key, "oidc.proxy.")
}

// readSignOn reads the oidc.* keys. It returns nil if the file has none.
func readSignOn(p dial.Properties) (*signon.Config, error) {
	text := func(key string) string { return strings.TrimSpace(p[key]) }
	connection, first := dial.Properties{"url": text("oidc.issuer")}, ""
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if own, found := strings.CutPrefix(key, "oidc."); found {
			if first = cmp.Or(first, key); isProviderConnection(key) {
				connection[own] = p[key]
			}
		}
	}
	if first == "" {
		return nil, nil
	}
	for _, key := range []string{"oidc.issuer", "oidc.client.id", "public.url", "rights.file"} {
		if text(key) == "" {
			return nil, fmt.Errorf("%s is set, and sign-on needs %s as well", first, key)
		}
	}
	if issuer := text("oidc.issuer"); !strings.HasPrefix(issuer, "http") || strings.ContainsAny(issuer, "?,@") {
		return nil, errors.New("oidc.issuer is the URL of the identity provider, such as https://login.example.com/realms/main")
	}
	provider, err := consoleService("oidc", connection)
	if err != nil {
		return nil, err
	}
	c := &signon.Config{Issuer: text("oidc.issuer"), ClientID: text("oidc.client.id"), ClientSecret: text("oidc.client.secret"),
		UserClaim: text("oidc.user.claim"), GroupsClaim: text("oidc.groups.claim"), Client: provider.Client}
	if scopes := text("oidc.scopes"); scopes != "" {
		c.Scopes = strings.Fields(strings.ReplaceAll(scopes, ",", " "))
	}
	if value := text("oidc.session.ms"); value != "" {
		const minimum, greatest = 60_000, 400 * 24 * 3_600_000 // browsers keep no cookie for longer
		ms, err := config.ParseInt64(value)
		if err != nil || ms < minimum || ms > greatest {
			return nil, fmt.Errorf("oidc.session.ms is %q; it is a number of milliseconds from %d to %d", value, minimum, int64(greatest))
		}
		c.Session = time.Duration(ms) * time.Millisecond
	}
	return c, nil
}

// splitServiceKey takes a key apart that belongs to a client of the console: kafka.KEY, schema.registry.KEY, node.KEY, connect.KEY for the
// only Connect cluster, and connect.NAME.KEY for one of several.
func splitServiceKey(key string) (name, of string, ok bool) {
	for _, prefix := range []string{"kafka", "schema.registry", "node"} {
		if of, ok := strings.CutPrefix(key, prefix+"."); ok {
			return prefix, of, true
		}
	}
	rest, ok := strings.CutPrefix(key, "connect.")
	if !ok {
		return "", "", false
	}
	if isServiceKey(rest) {
		return "connect", rest, true
	}
	name, of, _ = strings.Cut(rest, ".")
	return "connect." + name, of, true
}

func isServiceKey(key string) bool {
	prefix, _, _ := strings.Cut(key, ".")
	return slices.Contains([]string{"url", "ssl", "basic", "bearer", "proxy"}, prefix)
}

// consoleService reads how the console reaches an HTTP API.
func consoleService(name string, p dial.Properties) (*console.Service, error) {
	named := make(map[string]string, len(p))
	for key, value := range p {
		named[name+"."+key] = value
	}
	s, err := service.Open(named, name)
	if err != nil {
		return nil, err
	}
	s.Client.Timeout = 0 // each request has its own
	return &console.Service{URL: strings.Join(s.URLs, ","), Client: s.Client}, nil
}

func (f *consoleFile) listen(p dial.Properties) (err error) {
	f.listeners, err = consoleKeys.listeners(p)
	for _, a := range f.listeners {
		f.Hosts = append(f.Hosts, a.Hostname())
	}
	return err
}

// logTimeouts has the clients of each cluster log repeated timeouts, and returns the options of each.
func (f *consoleFile) logTimeouts() (clusters [][]kgo.Opt) {
	if len(f.Clusters) == 0 {
		f.Kafka = transport.LogTimeouts(f.Kafka, f.Log)
		clusters = append(clusters, f.Kafka)
	}
	for i := range f.Clusters {
		f.Clusters[i].Kafka = transport.LogTimeouts(f.Clusters[i].Kafka, f.Log)
		clusters = append(clusters, f.Clusters[i].Kafka)
	}
	return clusters
}
