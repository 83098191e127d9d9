package listener

import (
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"

	"golang.org/x/sys/unix"
)

// longWait is how long a request must have waited before its client may have given up and repeated it elsewhere.
const longWait = 500 * time.Millisecond

// Abandoned reports whether the request was delayed behind others, and its client has closed the connection. The reader cannot notice
// that by itself, because the end of the stream comes after the requests. A request that did not wait is never abandoned: a client may
// send one and close the connection at once.
func (r *Request) Abandoned() bool { return r.delayed && peerClosed(r.Conn.transport) }

// DropQueued closes the connection after this request's response if another request already waits behind it. That one, and those that
// are still unread, do not run. A handler calls it before Complete, when it has waited so long that the client may have given up:
// Abandoned cannot see a close that the network has not delivered.
func (r *Request) DropQueued() { r.dropsQueued = true }

// DropQueuedDeletions is DropQueued for the DeleteTopics requests alone. The other queued requests run, until a DeleteTopics request is next.
func (r *Request) DropQueuedDeletions() { r.dropsDeletions = true }

// isStale reports whether a request that is about to run must end the connection instead. A request that is still unread gets a later
// time of arrival than its predecessor's response, so a deletion counts as queued for longWait. The caller holds c.mu.
func (c *Conn) isStale(r *Request) bool {
	return r.Received.Before(c.staleBefore) || r.Header.Key == wire.KeyDeleteTopics && r.Received.Before(c.deletionsStaleBefore.Add(longWait))
}

var errQueuedTooLong = errors.New("the requests of the connection waited for the controller, and the client may have given them up")

// peerClosed reports whether the other end has closed a connection. It consumes no data.
func peerClosed(c net.Conn) (closed bool) {
	switch c := c.(type) {
	case interface{ PeerClosed() bool }:
		return c.PeerClosed()
	case syscall.Conn:
		raw, err := c.SyscallConn()
		if err == nil {
			err = raw.Control(func(fd uintptr) { closed = hungUp(int32(fd)) })
		}
		return closed || err != nil
	}
	return false
}

func hungUp(fd int32) bool {
	fds := []unix.PollFd{{Fd: fd, Events: unix.POLLIN | pollPeerClosed}}
	for {
		if _, err := unix.Poll(fds, 0); err != unix.EINTR {
			return fds[0].Revents&(pollPeerClosed|unix.POLLHUP|unix.POLLERR) != 0
		}
	}
}
