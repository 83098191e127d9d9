//go:build !linux

package httpserver

import "net"

// fateOn knows nothing, because only Linux is asked for the bytes that a peer has not acknowledged.
func fateOn(net.Conn, bool) Fate { return Presumed }
