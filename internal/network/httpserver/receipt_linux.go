package httpserver

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// fateOn asks the kernel about the last bytes that were written to a connection. overdue says that they should be acknowledged by now.
// A client that closes its connection after reading a response acknowledges all of it with its FIN.
//
// A reset acknowledges nothing, and load balancers such as HAProxy send one after a complete response. So it shows only that the bytes
// which were never sent have not arrived.
func fateOn(c net.Conn, overdue bool) (fate Fate) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return Presumed
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return Presumed
	}
	_ = raw.Control(func(fd uintptr) { // it fails for a closed connection, of which nothing is known
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		unacknowledged, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		closed := info.State == unix.BPF_TCP_CLOSE_WAIT
		if info.State == unix.BPF_TCP_CLOSE {
			// EPIPE says that a FIN came before the reset.
			pending, _ := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
			closed = unix.Errno(pending) == unix.EPIPE
		}
		lost := unacknowledged > 0 && (closed || overdue)
		if info.State == unix.BPF_TCP_CLOSE && !closed {
			lost = info.Notsent_bytes > 0
		}
		if lost {
			fate = Unreceived
		}
	})
	return fate
}
