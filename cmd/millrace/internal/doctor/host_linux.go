package doctor

import (
	"context"
	"net"
	"os"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/host"
	"github.com/millrace-io/millrace/server"
)

// read measures this machine for the node of the file, or for the directories.
func (h *hostFlags) read(ctx context.Context, dirs []string) (*host.Readings, error) {
	for _, dir := range dirs {
		if info, err := os.Stat(dir); err == nil && !info.IsDir() {
			return nil, command.Usagef("%s is not a directory; a node's properties file goes to --config", dir)
		}
	}
	node := host.Node{LogDirs: dirs}
	if h.file != "" {
		cfg, err := server.LoadConfig(h.file, h.overrides...)
		if err != nil {
			return nil, err
		}
		node = hostNodeOf(cfg)
	}
	return host.This().Read(ctx, node)
}

func hostNodeOf(cfg *server.Config) host.Node {
	node := host.Node{LogDirs: cfg.LogDirs, MetadataDir: cfg.MetadataLogDir}
	if !cfg.Broker { // a controller stores no partitions
		node.LogDirs = nil
	}
	if cfg.Static()["memory.budget.bytes"] != "" {
		node.MemoryBudget = cfg.MemoryBudget
	}
	for _, v := range cfg.Voters {
		if v.ID != cfg.NodeID {
			node.Peers = append(node.Peers, net.JoinHostPort(v.Host, strconv.Itoa(v.Port)))
		}
	}
	for _, e := range cfg.ControllerServers {
		own := slices.ContainsFunc(cfg.Listeners, func(l server.Listener) bool {
			return l.Address() == e.String() || l.Advertise.Host == e.Host && l.Advertise.Port == e.Port
		})
		if !own && !slices.Contains(node.Peers, e.String()) {
			node.Peers = append(node.Peers, e.String())
		}
	}
	return node
}
