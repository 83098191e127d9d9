//go:build unix

package up

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/node"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/server"
)

// upOptions are the flags of `millrace up`.
type upOptions struct {
	dataDir, listen, http, memory, logLevel string
	services                                map[string]*string // addresses, by flag
	files                                   []string
	nodes                                   int
	secure                                  bool
	java                                    javaOptions
	backup                                  backupOptions
	backsUp                                 bool // by the flag or by the data directory
}

func Command() *cobra.Command {
	var o upOptions
	cmd := &cobra.Command{
		Use:     "up",
		GroupID: command.NodeGroup,
		Short:   "Start a node on this machine, with nothing to configure",
		Long: `Up starts a whole node on this machine, with nothing to configure. Its data stays in the data directory, so that
the next "millrace up" finds it again; Ctrl-C stops it.

It listens on loopback only, without encryption or authentication. With --secure it uses TLS, requires authentication and checks access
control lists: the first start creates the certificates and a first user in the data directory. The data directory remembers the
choice: later starts are secure without the flag, until --secure=false turns that off.

With --nodes 3 it runs a cluster that replicates its data. "millrace up stop-node 2" in another terminal stops one node, and
"millrace up start-node 2" starts it again.

With --backup it copies the cluster into a directory or a bucket, so that "millrace topic undelete" brings a deleted topic back.
The data directory remembers the location, until --backup off.

With --plugins and --kafka-home it also starts an Apache Kafka worker for Java connectors, such as MongoDB's.

A node with settings of its own is started with "millrace server FILE.properties".`,
		Example: `  millrace up
  millrace up --listen 127.0.0.1:19092 --data-dir /tmp/scratch
  millrace up --nodes 3
  millrace up --backup /mnt/backup
  millrace up --plugins ./plugins --kafka-home /opt/kafka
  millrace up --secure --listen 0.0.0.0:9092`,
		Args: command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error { return up(cmd, o) },
	}
	cmd.PreRun = warnOfKafkaVariables
	cmd.AddCommand(nodeCommand(false), nodeCommand(true))
	f := cmd.Flags()
	f.IntVar(&o.nodes, "nodes", 1, "how many nodes to start: 1, 3 or 5; their ports count up from --listen and --http")
	f.BoolVar(&o.secure, "secure", false, "enable TLS, authentication and ACLs (default: the previous choice for this data directory)")
	f.StringVar(&o.dataDir, "data-dir", "", "where the data is kept (default "+filepath.Join("$XDG_DATA_HOME", "millrace")+")")
	f.StringVar(&o.listen, "listen", command.DefaultListen, "where Kafka clients connect, as HOST:PORT; port 0 takes a free one")
	f.StringVar(&o.http, "http", command.DefaultHTTP, "where /metrics, /healthz, /readyz and /groups are served, as HOST:PORT; \"off\" for none")
	o.services = map[string]*string{}
	for _, g := range serviceSpecs {
		o.services[g.flag] = f.String(g.flag, g.defaultAddress, "where the "+g.what+" listens, as HOST:PORT; \"off\" disables it")
	}
	f.StringSliceVar(&o.files, "connect-files", nil, "the `DIRECTORIES` in which connectors may read and write files; \"none\" turns file connectors off (default: every file that the process may open)")
	o.java.flags(cmd)
	o.backup.flags(cmd)
	f.StringVar(&o.memory, "memory", "", "memory for the process, such as 512MiB or 2GiB; half of it is for requests and responses (default for these: a quarter of the machine's, at most 1 GiB)")
	f.StringVar(&o.logLevel, "log-level", "warn", "what is logged on stderr: debug, info, warn or error")
	return cmd
}

func up(cmd *cobra.Command, o upOptions) error {
	if o.nodes != 1 {
		return upNodes(cmd, o)
	}
	level, err := command.ParseLevel(o.logLevel)
	if err != nil {
		return err
	}
	dir, err := command.DataDir(o.dataDir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, "1", "meta.properties")); err == nil {
		return fmt.Errorf("%s has the data of a cluster of several nodes; `millrace up --nodes 3` starts it, --data-dir DIR keeps a single node's data elsewhere", dir)
	}
	var notes bytes.Buffer // printed when the node is up: if it does not start, only the reason matters
	o.skipBusyHTTP(cmd, &notes)
	log := command.NewLogger(cmd.ErrOrStderr(), level)
	services, err := listenServicePorts(cmd, &notes, log, o, dir)
	if err != nil {
		return err
	}
	defer services.Close() // in case the node does not start
	o.backsUp = services.backup != nil
	properties, err := upProperties(o, dir)
	if err != nil {
		return err
	}
	if err := o.readSecurity(cmd, &notes, dir, services); err != nil {
		return err
	}
	services.security.apply(&properties)
	if schemas := services.byFlag["registry"]; schemas != nil {
		properties.Set("confluent.schema.registry.url", schemas.URL())
	}
	cfg, err := server.NewConfig(properties)
	if err != nil {
		return err
	}
	cfg.Inert = nil // the user wrote none of the keys
	if err := services.backup.check(cmd.Context(), storedClusterID(cfg)); err != nil {
		return err
	}
	options := []server.Option{server.AutoFormat(), server.SpareDescriptors(services.spareDescriptors())}
	err = node.Run(cmd, cfg, services.log, options, func(s *server.Server) (leave func()) {
		services.security.announce(&notes, s)
		o.started(cmd, &notes, dir)
		services.serve(func() []*server.Server { return []*server.Server{s} }, s.GuestMemory())
		greet(cmd.OutOrStdout(), s, services, dir)
		services.java.start(services.brokers, cmd.OutOrStdout(), log)
		return services.Close
	})
	if taken, ok := errors.AsType[*server.AddressError](err); ok {
		return inFlags(taken)
	}
	return err
}

// skipBusyHTTP turns the HTTP ports off if another program has a default one. A port that the user chose has to be free.
func (o *upOptions) skipBusyHTTP(cmd *cobra.Command, notes io.Writer) {
	if cmd.Flags().Changed("http") {
		return
	}
	addresses, _ := ports("--http", o.http, o.nodes)
	for _, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err == nil {
			l.Close()
		} else if errors.Is(err, syscall.EADDRINUSE) {
			fmt.Fprintf(notes, "millrace: no metrics and health checks here: another program has %s; --http HOST:PORT takes another address, --http off none\n", address)
			o.http = "off"
			return
		}
	}
}

// started stores the value of --secure for later starts, and prints the notes. It runs once the data directory is locked, so a start
// that fails changes nothing.
func (o upOptions) started(cmd *cobra.Command, notes *bytes.Buffer, dir string) {
	var err error
	switch marker := filepath.Join(dir, command.InsecureFile); {
	case o.secure:
		if err = os.Remove(marker); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	case cmd.Flags().Changed("secure") && hasCredentials(dir):
		err = os.WriteFile(marker, []byte("`millrace up --secure=false` wrote this file; `millrace up --secure` removes it.\n"), 0o644)
	}
	if err != nil {
		fmt.Fprintf(notes, "millrace: the next start will not remember --secure=%v: %v\n", o.secure, err)
	}
	notes.WriteTo(cmd.ErrOrStderr())
}

// secureIn reports whether this start is secure. A secure directory stays secure without the flag, because forgetting a flag must not
// open it.
func (o upOptions) secureIn(cmd *cobra.Command, dir string) bool {
	_, err := os.Stat(filepath.Join(dir, command.InsecureFile))
	return o.secure || hasCredentials(dir) && err != nil && !cmd.Flags().Changed("secure")
}

// readSecurity reads the security of the nodes, and protects their services as well.
func (o upOptions) readSecurity(cmd *cobra.Command, notes io.Writer, dir string, services *servicePorts) error {
	if !o.secure && !hasCredentials(dir) {
		return nil
	}
	if !o.secureIn(cmd, dir) {
		fmt.Fprintln(notes, "millrace: --secure=false has turned off TLS, logins and access control for this data directory; --secure turns them on again")
		return nil
	}
	by, err := openSafe(dir, o.listen, services.byFlag["registry"].address(), services.byFlag["connect"].address())
	if err != nil {
		return err
	}
	if missing := by.unnamed(o.listen); len(missing) > 0 {
		fmt.Fprintf(notes, "millrace: %s does not name %s, so clients that connect there do not trust it; remove the file, and the next start makes another\n", by.path(nodeFile), strings.Join(missing, ", "))
	}
	services.security, services.log = by, httpserver.KeepAudit(services.log)
	for _, d := range services.byFlag {
		by.protect(d)
	}
	return nil
}

// inFlags names the flag that sets the address, since the user of `up` has written no listeners.
func inFlags(e *server.AddressError) error {
	if e.For == "http.listeners" {
		return fmt.Errorf("cannot listen on %s: %w; --http HOST:PORT takes another address for metrics and health, --http off none", e.Address, e.Reason)
	}
	return fmt.Errorf("cannot listen on %s: %w; is a node running already? --listen HOST:PORT takes another address, 127.0.0.1:0 a free one", e.Address, e.Reason)
}

// upProperties returns the Kafka properties of `up`: a single combined node with internal topics of one
// replica, where Kafka's default of three could not be met.
func upProperties(o upOptions, dir string) (config.Properties, error) {
	p := config.PropertiesOf(
		"process.roles", "broker,controller",
		"node.id", "1",
		"listeners", "PLAINTEXT://"+o.listen,
		"log.dirs", dir,
		"offsets.topic.replication.factor", "1",
		"group.initial.rebalance.delay.ms", "0", // as in Kafka's own file for a start: a first consumer reads at once
		"transaction.state.log.replication.factor", "1",
		"transaction.state.log.min.isr", "1",
		"share.coordinator.state.topic.replication.factor", "1",
		"share.coordinator.state.topic.min.isr", "1",
	)
	if err := command.CheckHostPort("--listen", o.listen); err != nil {
		return p, err
	}
	if o.http != "off" {
		if err := command.CheckHostPort("--http", o.http); err != nil {
			return p, err
		}
		p.Set("http.listeners", "http://"+o.http)
	}
	if o.memory != "" {
		n, err := command.ParseSize("--memory", o.memory)
		if err != nil {
			return p, err
		}
		if o.backsUp {
			if n < minBackupMemory {
				return p, command.Usagef("--memory is %s; with a backup it is at least %dMiB", o.memory, minBackupMemory>>20)
			}
			n -= backupMemory / int64(o.nodes)
		}
		p.Set("memory.budget.bytes", strconv.FormatInt(node.BudgetOf(n), 10))
	}
	return p, nil
}

// greet prints what listens where and what to try first.
func greet(w io.Writer, s *server.Server, services *servicePorts, dir string) {
	by := services.security
	listening := s.Addr(by.listener()).String()
	address, open := command.Reachable(listening)
	bootstrap := bootstrapFlag(address)
	if open {
		listening += ", every address of this machine"
	}
	if open && by == nil {
		listening += ": without encryption or authentication, for every client that reaches it"
	}
	self := command.Invocation()
	fmt.Fprintf(w, "Millrace %s is up.\n\n", server.Version())
	fmt.Fprintf(w, "  Kafka clients  %s\n", listening)
	if h := s.HTTPAddr(); h != nil {
		base := url.URL{Scheme: "http", Host: h.String()}
		fmt.Fprintf(w, "  HTTP           %s/metrics, /healthz, /readyz\n", base.String())
	}
	services.print(w)
	fmt.Fprintf(w, "  Data           %s\n", dir)
	fmt.Fprintf(w, "  Cluster        %s\n\n", s.ClusterID())
	if open {
		explainLoopback(w, services)
	}
	bootstrap += by.try(w)
	fmt.Fprintf(w, "  %s topic create greetings%s\n", self, bootstrap)
	fmt.Fprintf(w, "  echo hello | %s produce greetings%s\n", self, bootstrap)
	fmt.Fprintf(w, "  %s consume greetings --follow%s\n\n", self, bootstrap)
	services.backup.greet(w, dir, bootstrap)
	by.greet(w, self)
	fmt.Fprintf(w, "Ctrl-C stops it.\n")
}

// explainLoopback names the services that stay on loopback while the node listens on all addresses, as it does in a container.
func explainLoopback(w io.Writer, services *servicePorts) {
	var flags []string
	for _, g := range serviceSpecs {
		if d := services.byFlag[g.flag]; d != nil && net.ParseIP(d.host).IsLoopback() {
			_, port, _ := net.SplitHostPort(d.address())
			flags = append(flags, "--"+g.flag+" 0.0.0.0:"+port)
		}
	}
	if len(flags) > 0 {
		fmt.Fprintf(w, "The addresses with 127.0.0.1 answer only inside this machine or container. To open them:\n%s\n\n", strings.Join(flags, " "))
	}
}
