//go:build unix

package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli/scripts/dial"
	"github.com/millrace-io/millrace/console"
	"github.com/millrace-io/millrace/console/ui"
	"github.com/millrace-io/millrace/internal/front"
)

// insideFetch is how many bytes a query in the console of `up` fetches at a time. A round trip costs next to nothing there, and producers
// would wait while the process copies a large response.
const insideFetch = 256 << 10

// defaultConsole is where `up` has its web console.
const defaultConsole = "127.0.0.1:8080"

// consoleFlags are those of `millrace console` without a file.
type consoleFlags struct {
	connection
	listen, registry, connect string
	readOnly                  bool
}

func consoleCommand() *cobra.Command {
	var (
		logLevel string
		o        consoleFlags
	)
	cmd := &cobra.Command{
		Use:     "console [FILE.properties]",
		GroupID: nodeGroup,
		Short:   "Start a web console for any Kafka",
		Long: `Console starts a web console: topics and their records, groups, schemas, connectors, brokers, users and access control lists. It
finds the cluster by flags, as the commands for clients do, or by a properties file, which can also configure TLS, logins, sign-on by
OpenID Connect and several clusters. Without a rights file, all browsers have the rights of the console's own login at the cluster.

"millrace up" has a console already, on ` + defaultConsole + `.`,
		Example: `  millrace console --bootstrap-server kafka-1:9092 --read-only
  millrace console console.properties`,
		Args: arguments(0, 1, "the path of a properties file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			level, err := parseLevel(logLevel)
			if err != nil {
				return err
			}
			f := &consoleFile{}
			if len(args) == 0 {
				f, err = o.file(cmd)
			} else if err = o.none(cmd); err == nil {
				f, err = loadConsoleFile(args[0])
			}
			if err != nil {
				return err
			}
			return serveConsole(cmd, f, newLogger(cmd.ErrOrStderr(), level))
		},
	}
	o.flags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.listen, "listen", defaultConsole, "where browsers connect, as HOST:PORT")
	f.StringVar(&o.registry, "registry", "", "the `URL` of the schema registry (default schema.registry.url of the client's properties, or none)")
	f.StringVar(&o.connect, "connect", "", "the `URL` of a Connect worker")
	f.BoolVar(&o.readOnly, "read-only", false, "refuse every change")
	f.StringVar(&logLevel, "log-level", "info", "what is logged on stderr: debug, info, warn or error")
	return cmd
}

// none returns an error where a flag is set that a file has a key for.
func (o *consoleFlags) none(cmd *cobra.Command) error {
	for _, name := range []string{"bootstrap-server", "command-config", "profile", "property", "listen", "registry", "connect", "read-only"} {
		if cmd.Flags().Changed(name) {
			return usagef("--%s does not go with a file, which has a key for it", name)
		}
	}
	return nil
}

// file translates the flags into the properties of a file.
func (o *consoleFlags) file(cmd *cobra.Command) (*consoleFile, error) {
	if err := checkHostPort("--listen", o.listen); err != nil {
		return nil, err
	}
	client, err := o.load(cmd)
	if err != nil {
		return nil, err
	}
	read, err := o.read() // with the keys of services, which load leaves out
	if err != nil {
		return nil, err
	}
	p := dial.Properties{"listeners": "http://" + o.listen}
	for key, value := range client {
		if !isBeside(key) {
			p["kafka."+key] = value
		}
	}
	for _, s := range []struct {
		beside
		url string
	}{{besideRegistry, o.registry}, {besideWorker, o.connect}} {
		if url := cmp.Or(s.url, read.Properties[s.name+".url"]); url != "" {
			maps.Copy(p, s.own(read.Properties))
			p[s.name+".url"] = url
		}
	}
	if o.readOnly {
		p["read.only"] = "true"
	}
	f := &consoleFile{}
	err = f.read(p)
	f.inert = nil // load has warned of them
	return f, err
}

// serveConsole runs a console until the command ends.
func serveConsole(cmd *cobra.Command, f *consoleFile, log logger) error {
	if len(f.inert) > 0 {
		log.Warn("ignored, as they have no effect here: " + strings.Join(f.inert, ", "))
	}
	f.Log, f.UI = log, ui.Files
	c, err := console.New(f.Config)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := front.Bind(f.listeners); err != nil {
		return err
	}
	defer front.Unbind(f.listeners)
	web := front.New(front.Config{Name: "console", Login: f.login, Guarded: true, Probes: []string{"/icon.svg"}, Refuse: refuseGuest, Log: log}, c.Handler())
	web.OnClose(c.EndStreams)
	return serveGuest(cmd.Context().Done(), web, f.listeners, func() {
		for _, a := range f.listeners {
			address, open := reachable(a.Listener.Addr().String())
			if open && f.login == nil && f.SignOn == nil {
				log.Warn("the console is open to the network without a login: every client has the console's rights at the cluster; authentication.method=BASIC adds a login", "listener", a.Listener.Addr())
			}
			fmt.Fprintf(cmd.OutOrStdout(), "The console answers on %s://%s.\n", a.Scheme, address)
		}
	})
}

// consoleGuest returns what starts the console of `up`. It is a client of the other guests as well.
func consoleGuest(all *doors, d *door) func(context.Context) (guest, error) {
	return func(context.Context) (guest, error) {
		cfg := console.Config{Kafka: append(all.inside(), kgo.FetchMaxBytes(insideFetch)), Login: all.by != nil, Hosts: []string{d.host}, UI: ui.Files, Log: all.log}
		if schemas := all.of["registry"]; schemas != nil {
			cfg.Registry = all.by.service(schemas)
		}
		if connectors := all.of["connect"]; connectors != nil {
			worker := all.by.service(connectors)
			worker.Name = "connect"
			cfg.Connect = append(cfg.Connect, *worker)
		}
		if all.observers != nil {
			cfg.Nodes = &console.Service{URL: strings.Join(all.observers, ",")}
			if all.by != nil {
				cfg.Nodes.User, cfg.Nodes.Password = nodeUser, all.by.own
			}
		}
		return console.New(cfg)
	}
}

// service is how the console reaches another guest.
func (s *safe) service(d *door) *console.Service {
	o := &console.Service{URL: d.URL()}
	if s != nil {
		o.User, o.Password = nodeUser, s.own
		o.Client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: s.trusted}, IdleConnTimeout: time.Minute}}
	}
	return o
}
