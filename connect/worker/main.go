package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/connectors/file"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/hangup"
)

// Main is the main function of a worker with additional plugins. Its arguments are a worker file and the files of connectors, as for
// `connect-standalone` and `connect-distributed`. It ends with SIGINT or SIGTERM, and ignores SIGHUP unless it has a terminal.
func Main(plugins ...any) {
	hangup.IgnoreWithoutTerminal()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(os.Args) < 2 {
		fmt.Fprintf(os.Stderr, "usage: %s WORKER.properties [CONNECTOR-FILE…]\n", os.Args[0])
		os.Exit(2)
	}
	props, err := ReadFile(os.Args[1])
	if err == nil {
		err = Serve(ctx, Config{Properties: props, Plugins: plugins, Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}, os.Args[2:], func(l net.Listener) {
			if l != nil {
				fmt.Printf("The worker runs; its REST API is on %s.\n", l.Addr())
			}
		})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Rights says what an anonymous caller on another machine may do on this one by creating connectors, as a sentence that follows "can".
func (w *Worker) Rights() string {
	var all []string
	if list := file.Directories.Get(w.settings); len(list) > 0 && list[0] != file.None {
		all = append(all, "read and write the files in "+strings.Join(list, ", "))
	}
	if len(w.providers) > 0 {
		all = append(all, "read what config.providers look up")
	}
	return strings.Join(append(all, "connect from this machine to any address"), "; ")
}

// opened returns a warning if other machines can reach the REST API without authentication, and otherwise "".
func (w *Worker) opened(to []*httpserver.Address) string {
	hasExtensions := len(fields(w.props["rest.extension.classes"])) > 0
	open := slices.IndexFunc(to, func(a *httpserver.Address) bool {
		address, tcp := a.Listener.Addr().(*net.TCPAddr)
		return !hasExtensions && tcp && !address.IP.IsLoopback() && !(a.Scheme == "https" && restTLS(w.props)["ssl.client.auth"] == "required")
	})
	if open < 0 {
		return ""
	}
	return fmt.Sprintf("other machines reach the REST API on %s without a login. By creating connectors they can %s. rest.extension.classes adds logins, "+
		"listeners=http://127.0.0.1:8083 keeps other machines out, %s limits the files", to[open].Listener.Addr(), w.Rights(), file.Directories.Info().Name)
}

// Serve runs a worker with its REST API, as `listeners` says, and the connectors of some files, until ctx ends. It waits for a cluster that is not
// ready, and calls running once the connectors are configured.
func Serve(ctx context.Context, c Config, connectors []string, running func(net.Listener)) error {
	var configs []map[string]string
	for _, name := range connectors {
		props, err := ReadFile(name)
		if err != nil {
			return err
		}
		if props["name"] == "" {
			return fmt.Errorf("%s: the connector has no name", name)
		}
		configs = append(configs, props)
	}
	props, err := expand(providers(c.Properties), c.Properties)
	if err != nil {
		return err
	}
	fronts, err := listen(props)
	if err != nil {
		return err
	}
	defer fronts.Close()
	if c.Address == "" {
		c.Address = fronts.address
	}
	c.Report = true
	w, err := New(c)
	if err != nil {
		return err
	}
	if w.gate != nil {
		if err := tenancy.CheckListeners(slices.Concat(fronts.users, fronts.admins)); err != nil {
			return err
		}
	}
	w.localOnly = w.servesLocalOnly()
	if w.localOnly {
		w.log.Info(localOnlyMessage)
	} else if opened := w.opened(fronts.users); opened != "" {
		// Verdict: exception: A written address stays open, so that its callers keep working. Other machines get no files without
		// authentication.
		w.log.Warn(opened)
	}
	w.waits = true
	serving := fronts.serve(w)
	err = w.Start(ctx)
	for i := 0; err == nil && i < len(configs); i++ {
		if err = w.Create(ctx, configs[i]); err != nil {
			err = fmt.Errorf("%s: %w", connectors[i], err)
		}
	}
	if err == nil {
		if w.lasts() {
			w.reporter.Enrol()
		}
		running(fronts.first())
		select {
		case <-ctx.Done():
		case err = <-serving:
		}
	} else if ctx.Err() != nil {
		err = nil
	}
	w.reporter.Stop(err)
	fronts.finish()
	return errors.Join(err, w.Close())
}
