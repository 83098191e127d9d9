//go:build unix

package serve

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/system/version"
)

func RegistryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "registry FILE.properties",
		GroupID: command.NodeGroup,
		Short:   "Start a schema registry for any Kafka",
		Long: `Registry starts a schema registry with the REST API of Confluent Schema Registry, from a properties file of that registry:
kafkastore.bootstrap.servers, kafkastore.topic, listeners, host.name and others. Its schemas are in the topic _schemas of the
cluster. Several instances with the same schema.registry.group.id elect one leader; each answers every request.

"millrace up" has a registry already, on ` + command.DefaultRegistry + `.`,
		Example: `  millrace registry schema-registry.properties`,
		Args:    command.Arguments(1, 1, "the path of a properties file"),
	}
	command.RunLogged(cmd, "info", func(cmd *cobra.Command, args []string, log command.Logger) error {
		return serveRegistry(cmd, args[0], log)
	})
	return cmd
}

// Keys after "kafkastore." that have no meaning here.
var inertStoreKeys = strings.Fields(`
	connection.url group.id write.max.retries init.timeout.ms init.wait.for.reader checkpoint.dir checkpoint.version update.handlers`)

// registryFile is the parsed properties file of a schema registry.
type registryFile struct {
	registry.Config
	listeners []*httpserver.Address
	host      string // by which others reach it
	authentication
	inert []string
}

func loadRegistryFile(file string) (*registryFile, error) {
	p, err := dial.LoadUnder(file, nil)
	if err != nil {
		return nil, err
	}
	f, store, known := &registryFile{}, dial.Properties{}, registryKeys.names(httpserver.Keys...)
	for _, key := range slices.Sorted(maps.Keys(p)) {
		name, isStore := strings.CutPrefix(key, "kafkastore.")
		switch {
		case slices.Contains(known, key), tenancy.IsKey(key):
		case isStore && !slices.Contains(inertStoreKeys, name):
			store[name] = p[key]
		default:
			if near := config.Nearest(key, slices.Values(known)); near != "" && !isStore && !strings.Contains(key, "_") {
				return nil, fmt.Errorf("%s: %q is not a setting of a schema registry; did you mean %s?", file, key, near)
			}
			f.inert = append(f.inert, key)
		}
	}
	meaningless, err := store.Check()
	if err == nil {
		f.Kafka, err = store.Options()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: kafkastore: %w", file, err)
	}
	f.inert = append(f.inert, meaningless...)
	if err := f.read(p, store); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return f, nil
}

// read takes the registry's own keys.
func (f *registryFile) read(p, store dial.Properties) error {
	inert, err := f.readAuthentication(p, store, "/")
	if err != nil {
		return err
	}
	f.inert = append(f.inert, inert...)
	f.Topic, f.Group = p["kafkastore.topic"], p["schema.registry.group.id"]
	f.Compatibility = cmp.Or(p["schema.compatibility.level"], p["avro.compatibility.level"])
	for _, key := range []string{"leader.eligibility", "master.eligibility", "mode.mutability", "kafkastore.topic.skip.validation"} {
		if p[key] == "" {
			continue
		}
		yes, err := config.ParseBool(p[key])
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		switch key {
		case "mode.mutability":
			f.FixedModes = !yes
		case "kafkastore.topic.skip.validation":
			f.AnyTopic = yes
		default:
			f.Follower = !yes
		}
	}
	for key, d := range map[string]*time.Duration{"kafkastore.timeout.ms": &f.Timeout, "kafkagroup.session.timeout.ms": &f.SessionTimeout} {
		given, ok, err := p.Milliseconds(key)
		if err != nil {
			return err
		}
		if ok {
			*d = given
		}
	}
	f.Timeout = max(f.Timeout, 5*time.Second) // Confluent's default of 500 ms is for each try
	if factor := p["kafkastore.topic.replication.factor"]; factor != "" {
		n, err := strconv.ParseInt(strings.TrimSpace(factor), 10, 16)
		if err != nil || n < 1 {
			return fmt.Errorf("kafkastore.topic.replication.factor is %q; it is a number from 1 on", factor)
		}
		f.ReplicationFactor = int(n)
	}
	return f.listen(p)
}

// listen reads where the registry answers, and where the other instances reach it.
func (f *registryFile) listen(p dial.Properties) error {
	var err error
	if f.listeners, err = registryKeys.listeners(p); err != nil {
		return err
	}
	protocol := cmp.Or(p["inter.instance.protocol"], p["schema.registry.inter.instance.protocol"])
	reached := f.listeners[0]
	if i := slices.IndexFunc(f.listeners, func(u *httpserver.Address) bool { return u.Scheme == protocol }); i >= 0 {
		reached = f.listeners[i]
	}
	host, port := p["host.name"], cmp.Or(p["host.port"], reached.Port())
	if host == "" {
		if host, err = os.Hostname(); err != nil {
			return fmt.Errorf("host.name is not set, and this machine does not know its name: %w", err)
		}
	}
	f.host, f.URL = host, reached.Scheme+"://"+net.JoinHostPort(host, port)
	if reached.Scheme == "https" { // the others have certificates of the same kind
		secure, err := client.Properties(p).TLS()
		if err != nil {
			return err
		}
		f.Transport = secure.Transport(&http.Transport{MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute})
	}
	return nil
}

// serveRegistry runs a registry from a properties file until the command ends.
func serveRegistry(cmd *cobra.Command, file string, log command.Logger) (err error) {
	f, err := loadRegistryFile(file)
	if err != nil {
		return err
	}
	if len(f.inert) > 0 {
		// Verdict: harmless.
		log.Warn("these settings are ignored, as they have no effect here: " + strings.Join(f.inert, ", "))
	}
	f.Log, f.Version = log, version.Current()
	f.Kafka = transport.LogTimeouts(f.Kafka, log)
	r, err := registry.New(f.Config)
	if err != nil {
		return err
	}
	if err := httpserver.Bind(f.listeners); err != nil {
		return err
	}
	defer httpserver.Unbind(f.listeners)
	reports := RegistryReporter(r, log)
	reports.SetChecks(httpserver.Checks(f.listeners, f.required(), f.skipped()))
	reports.WatchCertificates(f.settings)
	reports.WatchTimeouts(f.Kafka)
	reports.Start(f.Kafka)
	defer func() { reports.Stop(err) }()
	started := reports.Board.Begin(finding.ServiceStartStalled, reports.Subject(),
		"the start of the schema registry "+f.URL+" waits for the topic "+r.Topic())
	gate, err := f.openGate(cmd.Context(), f.listeners, r.Topic(), log)
	if err != nil {
		return err
	}
	defer gate.Close()
	if err := kafkaerr.AwaitTopic(cmd.Context(), log, r.Topic(), func() error { return r.Start(cmd.Context()) }); err != nil {
		if cmd.Context().Err() != nil {
			return nil
		}
		return kafkaerr.Explain(err)
	}
	defer r.Close()
	started()
	WatchRegistry(reports.Board, r)
	gate.WatchWildcards(reports.Board, reports.Subject(), tenancy.OnTopic(acl.Write, r.Topic()))
	reports.Enrol()
	api := reporter.Group{reports}.WithEndpoints(log, r.Handler())
	web := httpserver.New(httpserver.Config{Name: "schema registry", Login: f.login, Profiles: f.login.Administrators(), JSON: true,
		Hosts: []string{f.host}, HostKey: "host.name", Probes: []string{"/"}, Refuse: RefuseService, Log: log}, api)
	return serveService(cmd.Context().Done(), web, f.listeners, func() {
		for _, a := range f.listeners {
			fmt.Fprintf(cmd.OutOrStdout(), "The schema registry answers on %s.\n", a.Listener.Addr())
		}
		fmt.Fprintf(cmd.OutOrStdout(), "Other instances reach it at %s.\n", f.URL)
	})
}
