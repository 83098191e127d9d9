//go:build unix

package serve

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/registry/serde"
)

// DefaultRESTProxy is where `up` has its REST proxy, as every client of one expects.
const DefaultRESTProxy = "127.0.0.1:8082"

func RESTProxyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rest-proxy FILE.properties",
		GroupID: command.NodeGroup,
		Short:   "Start a REST proxy for any Kafka",
		Long: `Rest-proxy starts a proxy with the HTTP API of Confluent's REST Proxy, versions 2 and 3, from a properties file of that proxy:
bootstrap.servers, schema.registry.url, listeners, and Kafka client properties with the prefixes client., producer. and consumer.

"millrace up" has a proxy already, on ` + DefaultRESTProxy + `.`,
		Example: `  millrace rest-proxy kafka-rest.properties`,
		Args:    command.Arguments(1, 1, "the path of a properties file"),
	}
	command.RunLogged(cmd, "info", func(cmd *cobra.Command, args []string, log command.Logger) error {
		return serveRESTProxy(cmd, args[0], log)
	})
	return cmd
}

// restProxyInert are keys after a client's prefix that are the proxy's own, and have no meaning here.
var restProxyInert = strings.Fields(`
	client.timeout.ms client.init.timeout.ms consumer.threads consumer.iterator.timeout.ms consumer.iterator.backoff.ms producer.threads`)

// restProxyGuards are keys that disable a part of the API. Ignoring them would expose that part.
var restProxyGuards = strings.Fields(`api.endpoints.allowlist api.endpoints.blocklist api.v2.enable api.v3.enable rate.limit.enable api.v3.produce.rate.limit.enabled`)

// restProxyFile is the parsed properties file of a REST proxy.
type restProxyFile struct {
	restproxy.Config
	listeners []*httpserver.Address
	authentication
	inert     []string
	localOnly string // see httpserver.Config
}

// restProxyOptions is the variable in which Confluent's proxy takes options of the JVM.
const restProxyOptions = "KAFKAREST_OPTS"

// takeRESTProxyOptions passes those options to the clients, which read KAFKA_OPTS; that variable keeps precedence. It returns the names
// of the options that are neither the JAAS file nor Kerberos' file.
func takeRESTProxyOptions() (inert []string) {
	options := os.Getenv(restProxyOptions)
	if options != "" {
		os.Setenv("KAFKA_OPTS", options+" "+os.Getenv("KAFKA_OPTS"))
	}
	for word := range strings.FieldsSeq(options) {
		name, _, _ := strings.Cut(strings.Trim(word, `"'`), "=") // a value may be a password
		if strings.HasPrefix(name, "-") && name+"=" != httpserver.JAASOption && name != "-Djava.security.krb5.conf" {
			inert = append(inert, restProxyOptions+":"+name)
		}
	}
	return inert
}

func loadRESTProxyFile(file string) (*restProxyFile, error) {
	p, err := dial.LoadUnder(file, nil)
	if err != nil {
		return nil, err
	}
	f := &restProxyFile{inert: takeRESTProxyOptions()}
	if err := f.read(p); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return f, nil
}

func (f *restProxyFile) read(p dial.Properties) error {
	known := restProxyKeys.names(httpserver.Keys...)
	of := map[string]dial.Properties{"client": {}, "producer": {}, "consumer": {}, "admin": {}, "schema.registry": {}}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		prefix, rest, _ := strings.Cut(key, ".")
		if name, registry := strings.CutPrefix(key, "schema.registry."); registry {
			prefix, rest = "schema.registry", name
		}
		switch {
		case slices.Contains(known, key), tenancy.IsKey(key):
		case slices.Contains(restProxyGuards, key):
			if on, err := config.ParseBool(p[key]); p[key] != "" && (err != nil || on != strings.HasPrefix(key, "api.v")) {
				return fmt.Errorf("%s is not supported: leave it out, and have a server in front of the proxy decide what clients may ask for", key)
			}
		case slices.Contains(restProxyInert, key):
			f.inert = append(f.inert, key)
		case of[prefix] != nil && rest != "":
			of[prefix][rest] = p[key]
		default:
			if near := config.Nearest(key, slices.Values(known)); near != "" && !strings.Contains(key, "_") {
				return fmt.Errorf("%q is not a setting of a REST proxy; did you mean %s?", key, near)
			}
			f.inert = append(f.inert, key)
		}
	}
	if err := f.clients(p["bootstrap.servers"], of); err != nil {
		return err
	}
	if err := f.registry(p); err != nil {
		return err
	}
	if err := f.limits(p); err != nil {
		return err
	}
	inert, err := f.readAuthentication(p, of["client"], "/", restProxyOptions)
	if err := cmp.Or(refuseCertificates(p), err); err != nil {
		return err
	}
	f.inert = append(f.inert, inert...)
	f.ID = p["id"]
	if text := strings.TrimSpace(p["float.rounding.enable"]); text != "" {
		rounds, err := config.ParseBool(text)
		if err != nil {
			return fmt.Errorf("float.rounding.enable: %w", err)
		}
		f.Rounding = restproxy.RoundNothing
		if rounds {
			f.Rounding = restproxy.RoundKeysAndValues
		}
	}
	if f.RawDecimals, err = config.ParseBool(cmp.Or(strings.TrimSpace(p["decimal.raw.digits.enable"]), "false")); err != nil {
		return fmt.Errorf("decimal.raw.digits.enable: %w", err)
	}
	if p["listeners"] == "" && !f.required() && hasCredentials(of["client"]) {
		f.localOnly = "The REST proxy answers only callers on its own machine, because it has credentials for Kafka, and its file sets neither " +
			"listeners nor authentication.method. Set authentication.method to require authentication, or listeners=http://0.0.0.0:8082 to " +
			"let every machine use these credentials."
	}
	return f.listen(p)
}

// hasCredentials reports whether a Kafka client authenticates. With SASL, the credentials may come from a JAAS file or the environment.
func hasCredentials(client dial.Properties) bool {
	protocol := strings.ToUpper(strings.TrimSpace(client["security.protocol"]))
	return strings.HasPrefix(protocol, "SASL") || protocol == "SSL" && client["ssl.keystore.location"]+client["ssl.keystore.key"] != ""
}

// clients reads the keys of Kafka's clients. All connect with those after client.; the others may only add to them.
func (f *restProxyFile) clients(bootstrap string, of map[string]dial.Properties) error {
	if bootstrap == "" {
		return errors.New("bootstrap.servers is not set")
	}
	common := of["client"]
	common["bootstrap.servers"] = bootstrap
	for _, kind := range []string{"client", "admin", "producer", "consumer"} {
		all := maps.Clone(common)
		for key, value := range of[kind] {
			connects := key == "bootstrap.servers" || key == "security.protocol" || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.")
			if connects && kind != "client" && common[key] != value {
				return fmt.Errorf("%s.%s differs from client.%s: the proxy connects with one login, that of client", kind, key, key)
			}
			all[key] = value
		}
		meaningless, err := all.Check()
		if err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
		for _, key := range meaningless {
			if _, own := of[kind][key]; own {
				f.inert = append(f.inert, kind+"."+key)
			}
		}
		switch kind {
		case "client":
			f.Kafka, err = all.Options()
		case "producer":
			f.Producer, err = all.Writer()
		case "consumer":
			err = f.consumer(all)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
	}
	return nil
}

// consumer reads the keys of the consumer instances.
func (f *restProxyFile) consumer(p dial.Properties) error {
	for _, key := range []string{"fetch.max.bytes", "max.partition.fetch.bytes", "max.poll.records"} { // an instance has its own bounds
		if p[key] != "" {
			f.inert = append(f.inert, "consumer."+key)
		}
	}
	f.OffsetReset = strings.ToLower(strings.TrimSpace(p["auto.offset.reset"]))
	if strings.HasPrefix(f.OffsetReset, "by_duration:") {
		f.OffsetReset, f.inert = "", append(f.inert, "consumer.auto.offset.reset")
	}
	auto, err := config.ParseBool(cmp.Or(strings.TrimSpace(p["enable.auto.commit"]), "true"))
	if err != nil {
		return fmt.Errorf("enable.auto.commit: %w", err)
	}
	f.DisableAutoCommit = !auto
	delete(p, "enable.auto.commit") // an instance commits without kgo
	if f.Consumer, err = p.Consumer(); err != nil {
		return err
	}
	if strings.EqualFold(strings.TrimSpace(p["isolation.level"]), "read_uncommitted") { // the proxy's default is read_committed
		f.Consumer = append(f.Consumer, kgo.FetchIsolationLevel(kgo.ReadUncommitted()))
	}
	member, err := p.Member("rest") // each instance has its own group
	f.Consumer = append(f.Consumer, member...)
	return err
}

// registry reads how the schema registry is reached. An empty URL stands for none.
func (f *restProxyFile) registry(p dial.Properties) error {
	switch urls, set := p["schema.registry.url"]; {
	case !set:
		p = maps.Clone(p)
		p["schema.registry.url"] = "http://localhost:8081" // Confluent's default
	case urls == "":
		return nil
	}
	r, err := serde.Dial(p)
	if err == nil {
		f.Registry, f.Serde = r.Client(), r
	}
	return err
}

func (f *restProxyFile) limits(p dial.Properties) error {
	l := &f.Limits
	for _, one := range []struct {
		key     string
		minimum int64
		to      func(int64)
	}{
		{"consumer.request.timeout.ms", 0, func(n int64) { l.Wait = time.Duration(max(n, 1)) * time.Millisecond }},
		{"consumer.instance.timeout.ms", 1, func(n int64) { l.Idle = time.Duration(n) * time.Millisecond }},
		{"consumer.request.max.bytes", 1, func(n int64) { l.MaxResponseBytes = n }},
		{"consumer.instances.max", 1, func(n int64) { l.Consumers = int(n) }},
		{"fetch.min.bytes", -1, func(n int64) { l.MinBytes = int(max(n, 0)) }},
		{"api.v3.produce.batch.maximum.entries", 1, func(n int64) { l.Entries = int(n) }},
		{"api.v3.produce.request.size.limit.max.bytes", 0, func(n int64) { l.Body = n }}, // 0 is the default
		{"request.max.bytes", 1, func(n int64) { l.Body = n }},
	} {
		if p[one.key] == "" {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(p[one.key]), 10, 64)
		if err != nil || n < one.minimum || n > 1<<40 {
			return fmt.Errorf("%s is %q; it is a whole number from %d on", one.key, p[one.key], one.minimum)
		}
		one.to(n)
	}
	l.Memory = max(256<<20, 2*l.Body)
	return nil
}

func (f *restProxyFile) listen(p dial.Properties) error {
	var err error
	if f.listeners, err = restProxyKeys.listeners(p); err != nil {
		return err
	}
	for _, u := range f.listeners {
		if p["host.name"] != "" && p["advertised.listeners"] == "" {
			f.URLs = append(f.URLs, u.Scheme+"://"+net.JoinHostPort(p["host.name"], u.Port()))
		}
	}
	f.URLs = append(f.URLs, config.ParseList(p["advertised.listeners"])...)
	return nil
}

// serveRESTProxy runs a proxy from a properties file until the command ends.
func serveRESTProxy(cmd *cobra.Command, file string, log command.Logger) (err error) {
	f, err := loadRESTProxyFile(file)
	if err != nil {
		return err
	}
	if len(f.inert) > 0 {
		// Verdict: harmless.
		log.Warn("these settings are ignored, as they have no effect here: " + strings.Join(f.inert, ", "))
	}
	if f.localOnly != "" {
		log.Info(f.localOnly)
	}
	if err := httpserver.Bind(f.listeners); err != nil {
		return err
	}
	defer httpserver.Unbind(f.listeners)
	gate, err := f.openGate(cmd.Context(), f.listeners, "", log)
	if err != nil {
		return err
	}
	defer gate.Close()
	f.Log = log
	f.Kafka = transport.LogTimeouts(f.Kafka, log)
	p, err := restproxy.New(f.Config)
	if err != nil {
		return err
	}
	defer p.Close()
	web := httpserver.New(httpserver.Config{Name: "REST proxy", Login: f.login, Profiles: f.login.Administrators(), Guarded: true, LocalOnly: f.localOnly,
		Probes: []string{"/"}, Memory: httpserver.NewMemory(2*f.Limits.Memory, nil), Refuse: RefuseService, Log: log}, p.Handler())
	web.OnClose(p.EndStreams)
	reports := enrol("rest-proxy", f.Kafka, f.settings, httpserver.Checks(f.listeners, f.required(), f.skipped()), log)
	defer func() { reports.Stop(err) }()
	return serveService(cmd.Context().Done(), web, f.listeners, func() {
		for _, a := range f.listeners {
			fmt.Fprintf(cmd.OutOrStdout(), "The REST proxy answers on %s.\n", a.Listener.Addr())
		}
	})
}
