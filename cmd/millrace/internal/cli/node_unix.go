//go:build unix

package cli

import (
	"github.com/millrace-io/millrace/cmd/millrace/internal/assess"
	"github.com/millrace-io/millrace/cmd/millrace/internal/container"
	"github.com/millrace-io/millrace/cmd/millrace/internal/node"
	"github.com/millrace-io/millrace/cmd/millrace/internal/serve"
	"github.com/millrace-io/millrace/cmd/millrace/internal/up"
	"github.com/millrace-io/millrace/server"
)

const kafkaLevel = server.KafkaLevel

// The commands that need a Unix; node_windows.go has their stand-ins.
var (
	upCommand        = up.Command
	serverCommand    = node.ServerCommand
	containerCommand = container.Command
	registryCommand  = serve.RegistryCommand
	restProxyCommand = serve.RESTProxyCommand
	consoleCommand   = serve.ConsoleCommand
	storageCommand   = node.StorageCommand
	assessCommand    = assess.Command
	logCommand       = node.LogCommand
)
