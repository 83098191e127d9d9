//go:build unix

package cli

import (
	"bytes"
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

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

// upNodes starts several nodes in this process, each a broker and a controller with ports and a directory of its own:
//
//	DIR/1  clients at --listen      controllers one port above
//	DIR/2  clients two ports above  …
func upNodes(cmd *cobra.Command, o upOptions) error {
	if o.nodes != 3 && o.nodes != 5 {
		return usagef("--nodes is %d; a cluster has 3 nodes, or 5: of an even number as many may be lost as of one less", o.nodes)
	}
	level, err := parseLevel(o.logLevel)
	if err != nil {
		return err
	}
	dir, err := dataDir(o.dataDir)
	if err != nil {
		return err
	}
	if o.dataDir == "" {
		dir += "-cluster"
	}
	if _, err := os.Stat(filepath.Join(dir, "meta.properties")); err == nil {
		return fmt.Errorf("%s has the data of a single node; --data-dir DIR keeps that of a cluster elsewhere", dir)
	}
	var notes bytes.Buffer
	o.skipBusyHTTP(cmd, &notes)
	log := newLogger(cmd.ErrOrStderr(), level)
	guests, err := listenDoors(&notes, log, o)
	if err != nil {
		return err
	}
	defer guests.Close()
	if err := o.safe(cmd, &notes, dir, guests); err != nil {
		return err
	}
	configs, err := nodeConfigs(o, dir, guests.by)
	if err != nil {
		return err
	}
	cluster := ""
	for _, cfg := range configs { // a node that is new joins the others
		for _, d := range offline.Inspect(cfg.FormatOptions()) {
			if cluster == "" {
				cluster = d.ClusterID
			}
		}
	}
	if cluster == "" {
		cluster = kafka.NewUUID().String()
	}
	budget := configs[0].MemoryBudget * int64(len(configs))
	limitMemory(budget)
	nodes := make([]*server.Server, len(configs))
	for i, cfg := range configs {
		cfg.Inert = nil
		if nodes[i], err = server.New(cfg, server.AutoFormat(), server.ForCluster(cluster), server.SpareDescriptors(len(guests.of)*guestPlaces()), server.WithLogger(log.With("node", cfg.NodeID))); err != nil {
			return err
		}
	}
	ctx := cmd.Context()
	err = whileStarting(func() error { return startNodes(ctx, nodes) })
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		if taken, ok := errors.AsType[*server.AddressError](err); ok {
			return inFlags(taken)
		}
		return err
	}
	defer tendMemory(budget, nodes...)()
	o.started(cmd, &notes, dir)
	guests.serve(nodes[0])
	greetCluster(cmd, nodes, guests, dir)

	failed := make(chan error, len(nodes))
	watching, stop := context.WithCancel(ctx)
	defer stop()
	for i, s := range nodes {
		go func() {
			select {
			case <-s.Failed():
				failed <- fmt.Errorf("node %d: %w", i+1, s.Err())
			case <-watching.Done():
			}
		}()
	}
	var failure error
	select {
	case <-ctx.Done():
	case failure = <-failed:
	}
	guests.Close()
	if err := closeNodes(context.WithoutCancel(ctx), nodes); failure == nil {
		return err
	}
	return failure
}

// startNodes starts all at once, since none is up before a majority is. If one fails, it stops the others.
func startNodes(ctx context.Context, nodes []*server.Server) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var starting sync.WaitGroup
	for i, s := range nodes {
		starting.Go(func() {
			if err := s.Start(ctx); err != nil {
				cancel(fmt.Errorf("node %d: %w", i+1, err)) // the first counts: the others wait for it
			}
		})
	}
	starting.Wait()
	if ctx.Err() == nil {
		return nil
	}
	closeNodes(context.WithoutCancel(ctx), nodes)
	return context.Cause(ctx)
}

func closeNodes(ctx context.Context, nodes []*server.Server) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	errs := make([]error, len(nodes))
	var closing sync.WaitGroup
	for i, s := range nodes {
		closing.Go(func() { errs[i] = s.Close(ctx) })
	}
	closing.Wait()
	return errors.Join(errs...)
}

// nodeConfigs returns the configuration of each node.
func nodeConfigs(o upOptions, dir string, by *safe) (configs []*server.Config, err error) {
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
		at, _ := reachable(clients[2*i+1])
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
		configs = append(configs, cfg)
	}
	return configs, nil
}

// ports returns n consecutive addresses, or free ones for port 0.
func ports(flag, first string, n int) ([]string, error) {
	if err := checkHostPort(flag, first); err != nil {
		return nil, err
	}
	host, text, _ := net.SplitHostPort(first)
	port, _ := strconv.Atoi(text)
	all := make([]string, n)
	for i := range all {
		if port != 0 {
			if port+i > 65535 {
				return nil, usagef("%s is %q; the nodes need %d ports from there on", flag, first, n)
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
func greetCluster(cmd *cobra.Command, nodes []*server.Server, guests *doors, dir string) {
	by := guests.by
	w := cmd.OutOrStdout()
	var clients []string
	for _, s := range nodes {
		at, _ := reachable(s.Addr(by.listener()).String())
		clients = append(clients, at)
	}
	fmt.Fprintf(w, "Millrace %s is up, with %d nodes.\n\n", server.Version(), len(nodes))
	fmt.Fprintf(w, "  Kafka clients  %s\n", strings.Join(clients, ","))
	for i, s := range nodes {
		if h := s.HTTPAddr(); h != nil {
			base := url.URL{Scheme: "http", Host: h.String()}
			fmt.Fprintf(w, "  HTTP, node %d   %s/metrics, /healthz, /readyz\n", i+1, base.String())
		}
	}
	guests.print(w)
	fmt.Fprintf(w, "  Data           %s\n", dir)
	fmt.Fprintf(w, "  Cluster        %s\n\n", nodes[0].ClusterID())
	bootstrap := ""
	if clients[0] != defaultListen {
		bootstrap = " --bootstrap-server " + clients[0]
	}
	bootstrap += by.flag()
	self := invocation()
	fmt.Fprintf(w, "Try, in another terminal:\n\n")
	fmt.Fprintf(w, "  %s topic create greetings%s\n", self, bootstrap)
	fmt.Fprintf(w, "  %s cluster status%s\n\n", self, bootstrap)
	by.greet(w, self, clients[0], guests)
	fmt.Fprintf(w, "Ctrl-C stops them.\n")
}
