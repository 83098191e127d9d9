package cli

import (
	"fmt"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// The commands that run a node, or read its files, need what the node needs: a Unix. All others work on Windows as well.
var (
	upCommand        = onlyUnix("up", "Start a node on this machine, with nothing to configure", nodeGroup)
	serverCommand    = onlyUnix("server", "Start a node from Kafka's own properties", nodeGroup)
	registryCommand  = onlyUnix("registry", "Start a schema registry beside any Kafka", nodeGroup)
	restProxyCommand = onlyUnix("rest-proxy", "Start a REST proxy for any Kafka", nodeGroup)
	consoleCommand   = onlyUnix("console", "Start a web console for any Kafka", nodeGroup)
	storageCommand   = onlyUnix("storage", "Work on the log directories of a node that is not running", nodeGroup)
	logCommand       = onlyUnix("log", "Check and dump the segment files of partitions", nodeGroup)
	kafkaServerStart = onlyUnix("kafka-server-start", "Kafka's script that starts a node", kafkaGroup)
	kafkaServerStop  = onlyUnix("kafka-server-stop", "Kafka's script that stops the nodes of this machine", kafkaGroup)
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

const kafkaLevel = "client"

// version is the module version of this binary.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}
