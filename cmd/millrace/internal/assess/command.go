//go:build unix

package assess

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/config"
)

func Command() *cobra.Command {
	var (
		c        command.Connection
		out      command.OutputFlag
		voters   string
		upgrade  bool
		registry schema.RegistryFlag
	)
	cmd := &cobra.Command{
		Use:     "assess [server.properties | --upgrade [worker.properties]]",
		GroupID: command.ClientGroup,
		Short:   "Report what a migration from Apache Kafka, or an upgrade, would change",
		Long: `Assess reads an Apache Kafka cluster, and changes nothing. It needs no Millrace cluster. It checks health, broker
settings, plugins, topics, ACLs, users, groups, transactional applications and the schemas of a registry, and estimates the size of the
new cluster. With --connect it also checks the connectors of a Connect cluster. Each result has a level:

  blocker   resolve this first
  change    this behaves differently, or needs a step of its own
  unknown   a check could not run
  manual    only you can check this
  note      this needs no action

The user needs Describe and DescribeConfigs on the cluster and on all topics, and Describe on all groups and transactional ids.
The schemas are checked if the user may also read the topic _schemas.

Given a broker's server.properties, also one for ZooKeeper, assess prints the file for a Millrace node, with the results as comments.
The output has the passwords of that file. It then reads a cluster only if a flag names one.

With --upgrade, assess reads a Millrace cluster of the last release instead, and says which ACLs, share groups, connectors and views this
release treats differently. For that it runs the query of each view once.
Given the file of the worker that --connect names, it also validates each connector against its database.
Run it in that worker's directory and with its environment, so that the config providers find the same secrets.

The exit code is 1 if there is a blocker.`,
		Example: `  millrace assess -b kafka-1:9092 --connect http://connect-1:8083
  millrace assess server.properties --voters 1@new-1:9093,2@new-2:9093,3@new-3:9093 > millrace.properties
  millrace assess --upgrade -b node-1:9092 --connect http://localhost:8083 /etc/millrace/connect.properties`,
		Args: command.Arguments(0, 1, "the path of a properties file, or nothing"),
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	worker := command.WorkerService
	worker.Flag = "connect"
	cmd.Flags().String(worker.Flag, "", "the `URL` of a Connect worker (default connect.url of the profile)")
	cmd.Flags().StringVar(&voters, "voters", "", "the controllers of the new cluster for the converted file, as `ID@HOST:PORT,...`")
	cmd.Flags().BoolVar(&upgrade, "upgrade", false, "assess the upgrade of a Millrace cluster to this release")
	registry.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r := &report{Results: []result{}, ofUpgrade: upgrade}
		assessCluster, assessConnectors := r.assessCluster, r.assessConnectors
		hasWorker := worker.Named(cmd)
		switch {
		case voters != "" && (upgrade || len(args) == 0):
			return command.Usagef("--voters needs the server.properties to convert")
		case !upgrade && cmd.Flags().Changed("registry"):
			return command.Usagef("--registry needs --upgrade; a migration's schemas are read from the topic _schemas")
		case upgrade && len(args) == 1 && !hasWorker:
			return command.Usagef("the worker's file needs --connect, which names the running worker")
		case upgrade:
			u, err := newConnectorUpgrade(cmd.Context(), r, strings.Join(args, ""), &registry)
			if err != nil {
				return err
			}
			assessConnectors = u.assess
			assessCluster = func(ctx context.Context, cl *command.Cluster) error {
				u.queries.Client = cl.Client
				return r.assessUpgrade(ctx, cl)
			}
		case len(args) == 1:
			if err := r.convertFile(args[0], voters); err != nil {
				return err
			}
		}
		live := upgrade || len(args) == 0 || c.Given() || cmd.Flags().Changed("bootstrap-server")
		if live {
			cl, err := c.Open(cmd, nil)
			if err != nil {
				return err
			}
			defer cl.Close()
			if err := assessCluster(cmd.Context(), cl); err != nil {
				return err
			}
		}
		if cmd.Flags().Changed(worker.Flag) || live && hasWorker {
			api, err := worker.Open(cmd)
			if err != nil {
				return err
			}
			defer api.Client.CloseIdleConnections()
			r.unseen("connectors", assessConnectors(cmd.Context(), api))
		} else if live {
			r.add(unknown, "connectors", "", "Connectors were not checked. Name each Connect cluster with --connect.")
		}
		return r.finish(cmd, out)
	}
	return cmd
}

func (r *report) convertFile(path, voters string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	properties, err := config.ParseProperties(file)
	if err == nil {
		err = r.convert(properties, voters)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
