// Package cluster is `millrace cluster`.
package cluster

import (
	"cmp"
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cluster",
		GroupID: command.ClientGroup,
		Short:   "Show a cluster, balance it, and drain or restart its nodes",
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(infoCommand(), statusCommand(), muteCommand(), unmuteCommand(), forgetCommand(), balanceCommand(), drainCommand(), rollCommand())
	cmd.AddCommand(demoteCommand(), verifyCommand(), recopyCommand(), testCommand())
	return cmd
}

func infoCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:     "info",
		Short:   "Show a cluster's id, brokers, topics and size, and how it was found",
		Example: `  millrace cluster info`,
		Args:    command.Arguments(0, 0, "no argument"),
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, _ []string) error {
		metadata, err := cl.Admin.Metadata(cmd.Context())
		if err != nil {
			return kafkaerr.Explain(err)
		}
		info := clusterInfo{ID: metadata.Cluster, Controller: metadata.Controller, Address: c.Address, Source: c.Source, Brokers: []clusterBroker{}}
		held := make(map[int32]*int64)
		dirs, _ := moves.Logs(cmd.Context(), cl.Client, nil) // optional, because it needs a separate permission
		for _, d := range dirs {
			held[d.Broker] = new(*cmp.Or(held[d.Broker], new(int64)) + d.Size())
		}
		for _, b := range metadata.Brokers {
			broker := clusterBroker{ID: b.NodeID, Address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), Rack: b.Rack, Size: held[b.NodeID]}
			for _, t := range metadata.Topics {
				for _, p := range t.Partitions {
					if p.Leader == b.NodeID {
						broker.Leads++
					}
				}
			}
			info.Brokers = append(info.Brokers, broker)
		}
		for _, t := range metadata.Topics {
			if !t.IsInternal && !kafka.IsInternalTopic(t.Topic) {
				info.Topics++
			}
			info.Partitions += len(t.Partitions)
		}
		request := kmsg.NewPtrApiVersionsRequest()
		request.ClientSoftwareName, request.ClientSoftwareVersion = "millrace", "1"
		if versions, err := request.RequestWith(cmd.Context(), cl.Client); err == nil {
			for _, f := range versions.FinalizedFeatures {
				if f.Name == "metadata.version" {
					info.MetadataVersion = int(f.MaxVersionLevel)
				}
			}
		}
		if out.JSON {
			return command.PrintJSON(cmd.OutOrStdout(), info)
		}
		info.print(cmd)
		return nil
	})
	return cmd
}

// clusterInfo is what `cluster info --output json` prints.
type clusterInfo struct {
	ID              string          `json:"id"`
	Address         string          `json:"address"`          // where it was asked
	Source          string          `json:"source,omitempty"` // what named the address
	Controller      int32           `json:"controller"`
	MetadataVersion int             `json:"metadataVersion,omitempty"` // the level of the feature
	Topics          int             `json:"topics"`                    // without internal ones
	Partitions      int             `json:"partitions"`                // with those of internal topics
	Brokers         []clusterBroker `json:"brokers"`
}

type clusterBroker struct {
	ID      int32   `json:"id"`
	Address string  `json:"address"`
	Rack    *string `json:"rack"`
	Leads   int     `json:"leads"` // partitions
	Size    *int64  `json:"size"`  // bytes of its logs; null if it did not report them
}

func (i *clusterInfo) print(cmd *cobra.Command) {
	w := cmd.OutOrStdout()
	address := i.Address
	if i.Source != "" {
		address += " (" + i.Source + ")"
	}
	fmt.Fprintf(w, "%-11s %s\n%-11s %s\n%-11s %d\n%-11s %d\n%-11s %d\n\n", "Cluster", i.ID, "Asked at", address, "Controller", i.Controller, "Topics", i.Topics, "Partitions", i.Partitions)
	t := command.NewTable(">BROKER", "ADDRESS", "RACK", ">LEADS", ">SIZE")
	for _, b := range i.Brokers {
		rack := "-"
		if b.Rack != nil && *b.Rack != "" {
			rack = *b.Rack
		}
		t.Add(b.ID, b.Address, rack, b.Leads, command.SizeOrDash(b.Size))
	}
	t.Print(w)
}
