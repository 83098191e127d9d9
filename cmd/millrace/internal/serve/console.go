//go:build unix

package serve

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/console/signon"
	"github.com/millrace-io/millrace/internal/services/console/ui"
)

// DefaultConsole is where `up` has its web console.
const DefaultConsole = "127.0.0.1:8080"

// consoleFlags are those of `millrace console` without a file.
type consoleFlags struct {
	command.Connection
	listen, registry, connect string
	readOnly                  bool
}

func ConsoleCommand() *cobra.Command {
	var o consoleFlags
	cmd := &cobra.Command{
		Use:     "console [FILE.properties]",
		GroupID: command.NodeGroup,
		Short:   "Start a web console for any Kafka",
		Long: `Console starts a web console: topics and their records, groups, schemas, connectors, brokers, users and access control lists.
It finds the cluster by flags, as the commands for clients do, or by a properties file, which can also configure TLS, authentication, single
sign-on with OpenID Connect and several clusters. Without a permissions file (rights.file), every user has the permissions of the console's
own Kafka principal.

"millrace up" has a console already, on ` + DefaultConsole + `.`,
		Example: `  millrace console --bootstrap-server kafka-1:9092 --read-only
  millrace console console.properties`,
		Args: command.Arguments(0, 1, "the path of a properties file"),
	}
	o.Flags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.listen, "listen", DefaultConsole, "where browsers connect, as HOST:PORT")
	f.StringVar(&o.registry, "registry", "", "the `URL` of the schema registry (default schema.registry.url of the client's properties, or none)")
	f.StringVar(&o.connect, "connect", "", "the `URL` of a Connect worker")
	f.BoolVar(&o.readOnly, "read-only", false, "refuse every change")
	command.RunLogged(cmd, "info", func(cmd *cobra.Command, args []string, log command.Logger) error {
		var f *consoleFile
		var err error
		if len(args) == 0 {
			f, err = o.file(cmd)
		} else if err = o.none(cmd); err == nil {
			f, err = loadConsoleFile(args[0])
		}
		if err != nil {
			return err
		}
		return serveConsole(cmd, f, log)
	})
	return cmd
}

// none returns an error if one of the flags that a properties file replaces is set.
func (o *consoleFlags) none(cmd *cobra.Command) error {
	for _, name := range []string{"bootstrap-server", "command-config", "profile", "property", "listen", "registry", "connect", "read-only"} {
		if cmd.Flags().Changed(name) {
			return command.Usagef("--%s does not go with a file, which has a key for it", name)
		}
	}
	return nil
}

// file translates the flags into the properties of a file.
func (o *consoleFlags) file(cmd *cobra.Command) (*consoleFile, error) {
	if err := command.CheckHostPort("--listen", o.listen); err != nil {
		return nil, err
	}
	client, err := o.Load(cmd)
	if err != nil {
		return nil, err
	}
	read, err := o.Read() // with the keys of services, which load leaves out
	if err != nil {
		return nil, err
	}
	p := dial.Properties{"listeners": "http://" + o.listen, command.BackupKey: read.Properties[command.BackupKey]}
	for key, value := range client {
		if !command.IsServiceKey(key) {
			p["kafka."+key] = value
		}
	}
	for _, s := range []struct {
		command.HTTPService
		url string
	}{{command.RegistryService, o.registry}, {command.WorkerService, o.connect}} {
		if url := cmp.Or(s.url, read.Properties[s.Name+".url"]); url != "" {
			maps.Copy(p, s.Own(read.Properties))
			p[s.Name+".url"] = url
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

// WithSignIn moves the login of a console's server, if it has one, behind a sign-in page.
func WithSignIn(server httpserver.Config, publicURL string, console http.Handler) (httpserver.Config, http.Handler) {
	login := server.Login
	if login == nil {
		return server, console
	}
	server.Login = nil
	return server, signon.NewPasswords(login, server, publicURL, console)
}

// serveConsole runs a console until the command ends.
func serveConsole(cmd *cobra.Command, f *consoleFile, log command.Logger) (err error) {
	if len(f.inert) > 0 {
		// Verdict: harmless.
		log.Warn("these settings are ignored, as they have no effect here: " + strings.Join(f.inert, ", "))
	}
	f.Log, f.UI, f.Profiles = log, ui.Files, true
	enrolled := f.logTimeouts()
	if !f.enrols {
		enrolled = nil
	}
	c, err := console.New(f.Config)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := httpserver.Bind(f.listeners); err != nil {
		return err
	}
	defer httpserver.Unbind(f.listeners)
	gate, err := f.openGate(cmd.Context(), f.listeners, "", log)
	if err != nil {
		return err
	}
	defer gate.Close()
	server := httpserver.Config{Name: "console", Login: f.login, Guarded: true, Probes: []string{"/icon.svg"}, Refuse: RefuseService, Log: log}
	handler := c.Handler()
	if f.SignOn == nil { // with single sign-on, passwords are for scripts
		server, handler = WithSignIn(server, f.URL, handler)
	}
	web := httpserver.New(server, handler)
	web.OnClose(c.EndStreams)
	for _, cluster := range enrolled {
		reports := enrol("console", cluster, f.settings, httpserver.Checks(f.listeners, f.required() || f.SignOn != nil, f.skipped()), log)
		defer func() { reports.Stop(err) }()
	}
	return serveService(cmd.Context().Done(), web, f.listeners, func() {
		for _, a := range f.listeners {
			address, open := command.Reachable(a.Listener.Addr().String())
			if open && f.login == nil && f.SignOn == nil {
				// Verdict: setting listeners: The console listens on loopback unless the user writes another address.
				log.Warn("the console is open to the network without authentication, so every client has its Kafka permissions; "+
					"set authentication.method", "listener", a.Listener.Addr())
			}
			fmt.Fprintf(cmd.OutOrStdout(), "The console answers on %s://%s.\n", a.Scheme, address)
		}
	})
}
