//go:build unix

package up

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/node"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

// upNodes starts several nodes in this process, each a broker and a controller with ports and a directory of its own:
//
//	DIR/1  clients at --listen      controllers one port above
//	DIR/2  clients two ports above  …
func upNodes(cmd *cobra.Command, o upOptions) error {
	if o.nodes != 3 && o.nodes != 5 {
		return command.Usagef("--nodes is %d; it is 1, 3 or 5: an even number of nodes survives no more failures than one node fewer", o.nodes)
	}
	level, err := command.ParseLevel(o.logLevel)
	if err != nil {
		return err
	}
	dir, err := clusterDir(o.dataDir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, "meta.properties")); err == nil {
		return fmt.Errorf("%s has the data of a single node; --data-dir DIR keeps that of a cluster elsewhere", dir)
	}
	var notes bytes.Buffer
	o.skipBusyHTTP(cmd, &notes)
	log := command.NewLogger(cmd.ErrOrStderr(), level)
	services, err := listenServicePorts(cmd, &notes, log, o, dir)
	if err != nil {
		return err
	}
	defer services.Close()
	if err := o.readSecurity(cmd, &notes, dir, services); err != nil {
		return err
	}
	o.backsUp = services.backup != nil
	configs, err := nodeConfigs(o, dir, services.security)
	if err != nil {
		return err
	}
	cluster := cmp.Or(storedClusterID(configs...), kafka.NewUUID().String()) // a node that is new joins the others
	if err := services.backup.check(cmd.Context(), cluster); err != nil {
		return err
	}
	budget := configs[0].MemoryBudget * int64(len(configs))
	defer node.LimitMemory(budget)()
	defer node.ReserveMemory(configs[0].TierCacheBytes() * int64(len(configs)))()
	spare := services.spareDescriptors()
	local := newLocalCluster(configs, func(cfg *server.Config) []server.Option {
		return []server.Option{server.AutoFormat(), server.ForCluster(cluster), server.SpareDescriptors(spare),
			server.WithLogger(services.log.With("node.id", cfg.NodeID))}
	})
	ctx := cmd.Context()
	err = node.WhileStarting(func() error { return local.startAll(ctx) })
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		if taken, ok := errors.AsType[*server.AddressError](err); ok {
			return inFlags(taken)
		}
		return err
	}
	defer node.TendMemory(budget, func() (kept int64) {
		for _, s := range local.nodes() {
			kept += s.Rest()
		}
		return kept
	})()
	socket, err := listenControl(dir)
	if err != nil {
		fmt.Fprintf(&notes, "millrace: `up stop-node` will not work, because its socket cannot be created: %v\n", err)
	}
	services.security.announce(&notes, local.nodes()...)
	o.started(cmd, &notes, dir)
	// The services outlive any node, so their memory is not part of a node's budget.
	services.serve(local.nodes, httpserver.NewMemory(configs[0].MemoryBudget/4, nil))
	greetCluster(cmd, o, local.nodes(), services, dir)
	services.java.start(services.brokers, cmd.OutOrStdout(), log)

	serving, stop := context.WithCancel(ctx)
	var controlled sync.WaitGroup
	if socket != nil {
		controlled.Go(func() {
			socket.serve(serving, func(r nodeRequest) nodeReply {
				r.Node = cmp.Or(r.Check, r.Node)
				var offline string
				if !r.Start {
					offline = offlineWithout(serving, services.clientOptions(), r.Node)
				}
				text, err := local.handle(serving, r)
				if err != nil {
					return nodeReply{Error: err.Error()}
				}
				text += offline
				if r.Check == 0 {
					fmt.Fprintln(cmd.OutOrStdout(), text)
				}
				return nodeReply{Text: text, Flags: bootstrapFlag(clientAddress(local.nodes()[0], services.security)) + services.security.flag()}
			})
		})
	}
	var failure error
	select {
	case <-ctx.Done():
	case failure = <-local.failed:
	}
	stop()
	controlled.Wait()
	services.Close()
	return cmp.Or(failure, local.stopAll(ctx))
}

// storedClusterID returns the id in the directories of the nodes, or "" if all are new.
func storedClusterID(configs ...*server.Config) (id string) {
	for _, cfg := range configs {
		for _, d := range offline.Inspect(cfg.FormatOptions()) {
			id = cmp.Or(id, d.ClusterID)
		}
	}
	return id
}

// clusterDir returns where `up --nodes` keeps its data.
func clusterDir(flag string) (string, error) {
	dir, err := command.DataDir(flag)
	if flag == "" {
		dir += command.ClusterSuffix
	}
	return dir, err
}

// clientAddress is where clients on this machine reach a node.
func clientAddress(s *server.Server, by *nodeSecurity) string {
	address, _ := command.Reachable(s.Addr(by.listener()).String())
	return address
}

// bootstrapFlag is what a command needs to find a node.
func bootstrapFlag(address string) string {
	if address == command.DefaultListen {
		return ""
	}
	return " --bootstrap-server " + address
}

// nodeConfigs returns the configuration of each node.
func nodeConfigs(o upOptions, dir string, by *nodeSecurity) (configs []*server.Config, err error) {
	clients, err := ports("--listen", o.listen, 2*o.nodes)
	if err != nil {
		return nil, err
	}
	observers := make([]string, o.nodes)
	if o.http != "off" {
		if observers, err = ports("--http", o.http, o.nodes); err != nil {
			return nil, err
		}
	}
	var voters []string
	for i := range o.nodes {
		at, _ := command.Reachable(clients[2*i+1])
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, at))
	}
	for i := range o.nodes {
		one := o
		one.listen, one.http = clients[2*i], "off"
		if o.http != "off" {
			one.http = observers[i]
		}
		p, err := upProperties(one, filepath.Join(dir, strconv.Itoa(i+1)))
		if err != nil {
			return nil, err
		}
		for _, set := range [][2]string{
			{"node.id", strconv.Itoa(i + 1)},
			{"listeners", "PLAINTEXT://" + clients[2*i] + ",CONTROLLER://" + clients[2*i+1]},
			{"controller.listener.names", "CONTROLLER"},
			{"controller.quorum.voters", strings.Join(voters, ",")},
			{"default.replication.factor", "3"}, {"min.insync.replicas", "2"},
			{"offsets.topic.replication.factor", "3"},
			{"transaction.state.log.replication.factor", "3"}, {"transaction.state.log.min.isr", "2"},
			{"share.coordinator.state.topic.replication.factor", "3"}, {"share.coordinator.state.topic.min.isr", "2"},
		} {
			p.Set(set[0], set[1])
		}
		by.apply(&p)
		cfg, err := server.NewConfig(p)
		if err != nil {
			return nil, err
		}
		if o.memory == "" {
			cfg.MemoryBudget /= int64(o.nodes)
		}
		cfg.Inert = nil // the user wrote none of the keys
		configs = append(configs, cfg)
	}
	return configs, nil
}

// ports returns n consecutive addresses, or free ones for port 0.
func ports(flag, first string, n int) ([]string, error) {
	if err := command.CheckHostPort(flag, first); err != nil {
		return nil, err
	}
	host, text, _ := net.SplitHostPort(first)
	port, _ := strconv.Atoi(text)
	all := make([]string, n)
	for i := range all {
		if port != 0 {
			if port+i > 65535 {
				return nil, command.Usagef("%s is %q; the nodes need %d ports from there on", flag, first, n)
			}
			all[i] = net.JoinHostPort(host, strconv.Itoa(port+i))
			continue
		}
		l, err := net.Listen("tcp", first)
		if err != nil {
			return nil, err
		}
		defer l.Close() // when all are drawn
		all[i] = net.JoinHostPort(host, strconv.Itoa(l.Addr().(*net.TCPAddr).Port))
	}
	return all, nil
}

// greetCluster prints what listens where and what to try first.
func greetCluster(cmd *cobra.Command, o upOptions, nodes []*server.Server, services *servicePorts, dir string) {
	by := services.security
	w := cmd.OutOrStdout()
	var clients []string
	for _, s := range nodes {
		clients = append(clients, clientAddress(s, by))
	}
	fmt.Fprintf(w, "Millrace %s is up, with %d nodes.\n\n", server.Version(), len(nodes))
	fmt.Fprintf(w, "  Kafka clients  %s\n", strings.Join(clients, ","))
	for i, s := range nodes {
		if h := s.HTTPAddr(); h != nil {
			base := url.URL{Scheme: "http", Host: h.String()}
			fmt.Fprintf(w, "  HTTP, node %d   %s/metrics, /healthz, /readyz\n", i+1, base.String())
		}
	}
	services.print(w)
	fmt.Fprintf(w, "  Data           %s\n", dir)
	fmt.Fprintf(w, "  Cluster        %s\n\n", nodes[0].ClusterID())
	self, where := command.Invocation(), ""
	if o.dataDir != "" {
		where = " --data-dir " + command.Quoted(dir)
	}
	bootstrap := bootstrapFlag(clients[0]) + by.try(w)
	fmt.Fprintf(w, "  %s topic create greetings%s\n", self, bootstrap)
	fmt.Fprintf(w, "  %s up stop-node 2%s\n", self, where)
	fmt.Fprintf(w, "  echo hello | %s produce greetings%s\n", self, bootstrap)
	fmt.Fprintf(w, "  %s cluster status%s\n", self, bootstrap)
	fmt.Fprintf(w, "  %s up start-node 2%s\n\n", self, where)
	services.backup.greet(w, dir, bootstrap)
	by.greet(w, self)
	fmt.Fprintf(w, "Ctrl-C stops them.\n")
}
