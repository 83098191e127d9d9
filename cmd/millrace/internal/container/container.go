//go:build unix

package container

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/container/variables"
	"github.com/millrace-io/millrace/internal/system/atomicfile"
	"github.com/millrace-io/millrace/server"
)

// defaultFile is where Confluent's image has the properties. The scripts of Testcontainers name it.
const defaultFile = "/etc/kafka/kafka.properties"

func Command() *cobra.Command { return commandIn(thisContainer) }

// commandIn makes the command for the container that here describes.
func commandIn(here func() variables.Container) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "container",
		GroupID: command.NodeGroup,
		Short:   "Start a node from the environment variables of Kafka's images",
		Long: `The image millrace-kafka runs these two commands in place of the scripts of apache/kafka, confluentinc/cp-kafka and
bitnami/kafka. They read KAFKA_* and KAFKA_CFG_*. Without a broker's variables, SCHEMA_REGISTRY_*, KAFKA_REST_* or CONNECT_* select
that service. docs/reference/container.md has the rules.`,
		Args: cobra.ArbitraryArgs,
		RunE: command.Parent,
	}
	cmd.AddCommand(configureCommand(here), launchCommand(here))
	return cmd
}

func thisContainer() variables.Container {
	dir, _ := os.Getwd() // only relative paths need it
	return variables.Container{Env: os.Environ(), Files: os.DirFS("/"), Dir: dir, Writable: writable}
}

// writable reports whether this user can write in a directory, or create it.
func writable(dir string) bool {
	const writeAndSearch = 2 | 1
	err := syscall.Access(dir, writeAndSearch)
	if os.IsNotExist(err) && filepath.Dir(dir) != dir {
		return writable(filepath.Dir(dir))
	}
	return err == nil
}

func configureCommand(here func() variables.Container) *cobra.Command {
	var file string
	var print bool
	cmd := &cobra.Command{
		Use:   "configure",
		Short: "Translate the variables into a properties file",
		Long: `Configure translates the environment variables into properties, and writes them to a file that only this user can read.
On stderr it names what it chose, and each variable that has no effect.`,
		Example: `  millrace container configure
  KAFKA_NUM_PARTITIONS=3 millrace container configure --print`,
		Args: command.Arguments(0, 0, "flags"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := variables.Translate(here())
			if err == nil && s.Service == variables.Broker {
				err = checkBroker(s)
			}
			if err != nil {
				return err
			}
			report(cmd.ErrOrStderr(), s)
			if print {
				_, err := s.Properties().WriteTo(cmd.OutOrStdout())
				return err
			}
			var text bytes.Buffer
			s.Properties().WriteTo(&text) // a buffer returns no error
			return atomicfile.Write(file, text.Bytes(), 0o600)
		},
	}
	cmd.Flags().StringVar(&file, "file", defaultFile, "the `FILE` to write")
	cmd.Flags().BoolVar(&print, "print", false, "write the properties, with their passwords, to standard output and change nothing")
	command.Exclusive(cmd, "file", "print")
	return cmd
}

// checkBroker lets the node check the properties. It drops the keys that are nearly those of a setting: the node refuses them, but
// Kafka ignored them, so they are in files that work.
func checkBroker(s *variables.Settings) error {
	for {
		cfg, err := server.NewConfig(s.Properties())
		if err == nil {
			for _, key := range cfg.Inert {
				s.Ignored = append(s.Ignored, s.Name(key))
			}
			return nil
		}
		var key, meant string
		_, other := fmt.Sscanf(err.Error(), "unknown key %q; did you mean %s", &key, &meant)
		if _, set := s.Values[key]; other != nil || !set {
			return s.Explain(err)
		}
		if len(key) > 4 {
			s.Warnings = append(s.Warnings, fmt.Sprintf("%s is ignored, as Kafka ignores it; did you mean the setting %s", s.Name(key), meant))
		} else { // any two short words are near each other, as host and port are
			s.Ignored = append(s.Ignored, s.Name(key))
		}
		delete(s.Values, key)
	}
}

// report prints at every log level, because a variable without an effect must not pass in silence.
func report(w io.Writer, s *variables.Settings) {
	log := command.NewLogger(w, 0)
	for _, choice := range s.Choices {
		log.Info(choice)
	}
	for _, warning := range s.Warnings {
		// Verdict: harmless.
		log.Warn(warning)
	}
	if len(s.Ignored) > 0 {
		// Verdict: harmless.
		log.Warn("ignoring environment variables or settings that have no effect in Millrace: " + strings.Join(slices.Sorted(slices.Values(s.Ignored)), ", "))
	}
}
