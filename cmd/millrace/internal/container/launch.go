//go:build unix

package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/cmd/millrace/internal/container/variables"
	"github.com/millrace-io/millrace/cmd/millrace/internal/node"
	"github.com/millrace-io/millrace/cmd/millrace/internal/serve"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

// readyLines are the lines of Kafka's log that Testcontainers and scripts wait for.
const readyLines = `[BrokerLifecycleManager id=%d] Transitioning from RECOVERY to RUNNING
[KafkaServer id=%[1]d] started
[KafkaRaftServer nodeId=%[1]d] Kafka Server started
`

func launchCommand(here func() variables.Container) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "launch",
		Short: "Start the node or the service that configure has prepared",
		Long: `Launch starts the node or the service from the file of "millrace container configure", and needs the same variables. A node
formats empty directories. When it serves, it prints the three lines of Kafka's log that Testcontainers waits for.`,
		Example: `  millrace container configure && millrace container launch`,
		Args:    command.Arguments(0, 0, "flags"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := variables.Translate(here())
			if err != nil {
				return err
			}
			if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s does not exist; `millrace container configure` writes it", file)
			}
			return s.Explain(launch(cmd, s, file))
		},
	}
	cmd.Flags().StringVar(&file, "file", defaultFile, "the `FILE` that configure has written")
	return cmd
}

func launch(cmd *cobra.Command, s *variables.Settings, file string) error {
	var service *cobra.Command
	args := []string{file, "--log-level", s.LogLevel}
	switch s.Service {
	case variables.Registry:
		service = serve.RegistryCommand()
	case variables.RESTProxy:
		service = serve.RESTProxyCommand()
	case variables.Connect:
		service, args = connect.Command(), append([]string{"worker"}, args...)
	default:
		return launchNode(cmd, s, file)
	}
	service.SilenceErrors, service.SilenceUsage = true, true
	service.SetArgs(args)
	service.SetOut(cmd.OutOrStdout())
	service.SetErr(cmd.ErrOrStderr())
	return service.ExecuteContext(cmd.Context())
}

func launchNode(cmd *cobra.Command, s *variables.Settings, file string) error {
	log, err := command.LoggerOf(cmd.ErrOrStderr(), s.LogLevel, "text")
	if err != nil {
		return err
	}
	text, _ := os.ReadFile(file) // LoadConfig reports the error
	if keys := s.OverriddenBySetup(string(text)); len(keys) > 0 {
		always := command.NewLogger(cmd.ErrOrStderr(), 0) // the log level must not hide that revoked passwords still work
		// Verdict: harmless.
		always.Warn(fmt.Sprintf("the configuration file %s overrides the environment variables for these settings: %s. setup.sh "+
			"generated that file. Unless your start script edits these settings on purpose, the file is outdated: run setup.sh at every "+
			"start to regenerate it", file, strings.Join(keys, ", ")))
	}
	cfg, err := server.LoadConfig(file, s.Founding...)
	if err != nil {
		return err
	}
	cfg.Inert = slices.DeleteFunc(cfg.Inert, func(key string) bool { return s.Origins[key] != "" }) // configure has named these
	if s.JAASFile != "" {
		os.Setenv("KAFKA_OPTS", os.Getenv("KAFKA_OPTS")+" -Djava.security.auth.login.config="+s.JAASFile)
	}
	format := cfg.FormatOptions()
	stored := storedCluster(format)
	wanted := strings.TrimRight(s.ClusterID, "=") // many files pad the id, which is base64
	if stored != "" && wanted != "" && strings.TrimRight(stored, "=") != wanted {
		// Verdict: harmless.
		log.Warn(fmt.Sprintf("ignoring %s=%s, because the data directory is formatted with the cluster id %s",
			s.ClusterVariable, s.ClusterID, stored))
	}
	cluster := cmp.Or(stored, wanted, variables.DefaultClusterID)
	if stored == "" && len(s.Credentials) > 0 {
		if err := formatWith(format, cluster, s.Credentials); err != nil {
			return err
		}
	}
	if strings.HasSuffix(stored, "=") { // the node refuses an id with the padding, which kafka-storage may have stored
		cluster = ""
	}
	ready := func(node.Passwords) error {
		fmt.Fprintf(cmd.OutOrStdout(), readyLines, cfg.NodeID)
		return nil
	}
	if s.KeepsUsers {
		return node.RunInContainer(cmd, cfg, log, cluster, ready)
	}
	users, err := listUsers(format.MetadataLogDir, s.Credentials)
	if err != nil {
		return err
	}
	err = node.RunInContainer(cmd, cfg, log, cluster, func(p node.Passwords) error {
		if err := users.update(cmd.Context(), p, log); err != nil {
			return err
		}
		return ready(p)
	})
	if !errors.Is(err, errRevoked) {
		return err
	}
	log.Info("restarting the node to close the connections of users whose credentials were removed or changed")
	return node.RunInContainer(cmd, cfg, log, cluster, ready)
}

// storedCluster returns the id in the first formatted directory, or "". The node reports directories that are damaged or differ.
func storedCluster(o offline.FormatOptions) string {
	for _, dir := range offline.Inspect(o) {
		if dir.ClusterID != "" {
			return dir.ClusterID
		}
	}
	return ""
}

// formatWith formats the directories of a single controller, so that its metadata begins with users of SCRAM.
func formatWith(o offline.FormatOptions, cluster string, credentials []variables.Credential) error {
	request := offline.FormatRequest{ClusterID: cluster, Standalone: !o.StaticVoters}
	for _, c := range credentials {
		if strings.Contains(c.User+c.Password, ",") {
			return fmt.Errorf("the name or the password of the user %q has a comma, which SCRAM at the first start does not allow", c.User)
		}
		request.Credentials = append(request.Credentials, c.Mechanism+`=[name="`+c.User+`",password="`+c.Password+`"]`)
	}
	if _, err := request.Complete(&o); err != nil {
		return err
	}
	_, err := offline.Format(o)
	return err
}
