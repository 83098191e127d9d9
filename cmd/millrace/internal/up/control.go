//go:build unix

package up

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// `up stop-node` and `up start-node` reach `up --nodes` through a Unix socket, DIR/control/socket. Only the owner can enter its
// directory, and the network cannot reach it. A connection carries one request and one reply, in JSON.
const ControlDir, controlSocket = "control", "socket"

type nodeRequest struct {
	Node  int
	Start bool
	// Check takes the place of Node in a dry run. An `up` of 0.10.0 may still run after an upgrade, and it would ignore a dry-run flag
	// and stop the node.
	Check int
}

type nodeReply struct {
	Text, Error string
	Flags       string // with which a command reaches the nodes that run
}

func nodeCommand(start bool) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "stop-node ID",
		Short: `Stop one node of "millrace up --nodes"`,
		Long: `Stop-node shuts down one node of a running "millrace up --nodes 3" cleanly. The other nodes take over its partitions,
and the console, the schema registry and the connectors keep working. "millrace up start-node" starts it again.
The command names the topics that go offline because a partition has no other replica.

It works on the same machine and for the same user only, through a socket in the data directory.`,
		Example: "  millrace up stop-node 2",
		Args:    command.Arguments(1, 1, "the id of a node"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.Atoi(args[0])
			if err != nil {
				return command.Usagef("the id of a node is a number such as 2, not %q", args[0])
			}
			if command.DryRun(cmd) {
				reply, err := sendControlRequest(cmd.Context(), dir, nodeRequest{Check: id, Start: start})
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), reply.Text)
				}
				return err
			}
			reply, err := sendControlRequest(cmd.Context(), dir, nodeRequest{Node: id, Start: start})
			if err == nil {
				fmt.Fprintf(cmd.OutOrStdout(), "%s\n`%s cluster status%s` shows the cluster.\n", reply.Text, command.Called(cmd), reply.Flags)
			}
			if err == nil && !start && id == 1 {
				fmt.Fprintln(cmd.OutOrStdout(), "Other commands need that --bootstrap-server too while node 1 is stopped.")
			}
			return err
		},
	}
	if start {
		cmd.Use, cmd.Short, cmd.Example = "start-node ID", "Start a node again after stop-node", "  millrace up start-node 2"
		cmd.Long = `Start-node starts a node that "millrace up stop-node" has stopped.
The node copies what it has missed from the others.`
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", `the --data-dir of "millrace up", if it has one`)
	command.DryRunFlag(cmd)
	return cmd
}

// sendControlRequest sends a request to the `up --nodes` of a data directory.
func sendControlRequest(ctx context.Context, dirFlag string, request nodeRequest) (reply nodeReply, err error) {
	dir, err := clusterDir(dirFlag)
	if err != nil {
		return reply, err
	}
	conn, err := atSocket(dir, func(path string) (net.Conn, error) { return net.Dial("unix", path) })
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED):
		return reply, fmt.Errorf("no `millrace up --nodes 3` runs on %s; start it, or name its data directory with --data-dir", dir)
	case errors.Is(err, fs.ErrPermission):
		return reply, fmt.Errorf("only the user who runs `millrace up` on %s can stop and start its nodes", dir)
	case err != nil:
		return reply, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err = json.NewEncoder(conn).Encode(request); err == nil {
		err = json.NewDecoder(conn).Decode(&reply)
	}
	switch {
	case ctx.Err() != nil:
		return reply, ctx.Err()
	case err != nil:
		return reply, fmt.Errorf("`millrace up` did not answer: %w", err)
	case reply.Error != "":
		return reply, errors.New(reply.Error)
	}
	return reply, nil
}

// MaxSocketPath is the longest path of a Unix socket that macOS and Linux both take.
const MaxSocketPath = 103

// atSocket calls open with the path of the socket. If that is too long, the path leads through a temporary link.
func atSocket[T io.Closer](dir string, open func(path string) (T, error)) (none T, err error) {
	dir = filepath.Join(dir, ControlDir)
	if len(filepath.Join(dir, controlSocket)) > MaxSocketPath {
		short, err := os.MkdirTemp("/tmp", "millrace-") // $TMPDIR may be long, too
		if err != nil {
			return none, err
		}
		defer os.RemoveAll(short)
		link := filepath.Join(short, ControlDir)
		if err := os.Symlink(dir, link); err != nil {
			return none, err
		}
		dir = link
	}
	return open(filepath.Join(dir, controlSocket))
}

// control is the socket of a running `up --nodes`.
type control struct {
	listener *net.UnixListener
	dir      string
}

// listenControl opens the socket. The nodes have locked their directories, so an existing socket is left from a crash.
func listenControl(dir string) (*control, error) {
	private := filepath.Join(dir, ControlDir)
	os.Remove(filepath.Join(private, controlSocket))
	syscall.Rmdir(private) // os.Remove would also delete a user's file of that name
	if err := os.Mkdir(private, 0o700); err != nil {
		return nil, err
	}
	l, err := atSocket(dir, func(path string) (*net.UnixListener, error) {
		return net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // its path may have led through a link that is gone
	return &control{l, private}, nil
}

// serve answers one request at a time until ctx ends, and then removes the socket.
func (c *control) serve(ctx context.Context, handle func(nodeRequest) nodeReply) {
	defer os.Remove(c.dir)
	defer os.Remove(filepath.Join(c.dir, controlSocket))
	context.AfterFunc(ctx, func() { c.listener.Close() })
	for ctx.Err() == nil {
		conn, err := c.listener.Accept()
		if err != nil {
			retry.Sleep(ctx, 100*time.Millisecond) // out of file descriptors, or closed
			continue
		}
		var request nodeRequest
		conn.SetReadDeadline(time.Now().Add(5 * time.Second))
		if json.NewDecoder(io.LimitReader(conn, 1024)).Decode(&request) == nil {
			json.NewEncoder(conn).Encode(handle(request)) // the user may have left
		}
		conn.Close()
	}
}
