package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// kafkaLevel is what `millrace version` prints in place of a Kafka release, because this binary has no node.
const kafkaLevel = "client"

// The commands that run a node, or read its files, need what the node needs: a Unix. All others work on Windows as well.
var (
	upCommand        = onlyUnix("up", "Start a node on this machine, with nothing to configure", command.NodeGroup)
	serverCommand    = onlyUnix("server", "Start a node from Kafka's own properties", command.NodeGroup)
	containerCommand = onlyUnix("container", "Start a node from the variables of Kafka's container images", command.NodeGroup)
	registryCommand  = onlyUnix("registry", "Start a schema registry beside any Kafka", command.NodeGroup)
	restProxyCommand = onlyUnix("rest-proxy", "Start a REST proxy for any Kafka", command.NodeGroup)
	consoleCommand   = onlyUnix("console", "Start a web console for any Kafka", command.NodeGroup)
	storageCommand   = onlyUnix("storage", "Work on the log directories of a node that is not running", command.NodeGroup)
	assessCommand    = onlyUnix("assess", "Report what a migration from Apache Kafka would change", command.NodeGroup)
	logCommand       = onlyUnix("log", "Check and dump the segment files of partitions", command.NodeGroup)
	kafkaServerStart = onlyUnix("kafka-server-start", "Kafka's script that starts a node", command.KafkaGroup)
	kafkaServerStop  = onlyUnix("kafka-server-stop", "Kafka's script that stops the nodes of this machine", command.KafkaGroup)
)

func onlyUnix(name, about, in string) func() *cobra.Command {
	return func() *cobra.Command {
		return &cobra.Command{
			Use:                name,
			Short:              about + " (not on Windows)",
			GroupID:            in,
			DisableFlagParsing: true,
			RunE: func(*cobra.Command, []string) error {
				return fmt.Errorf("%s needs Linux or macOS; on Windows it works in WSL or a Linux container", name)
			},
		}
	}
}
