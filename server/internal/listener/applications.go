package listener

import "net"

// MarkApplication says that the client produces, consumes or uses a coordinator.
func (c *Conn) MarkApplication() { c.application.Store(true) }

// DisconnectApplications closes the marked connections without waiting for their requests, and returns their number.
func (l *Listener) DisconnectApplications() (n int) {
	for _, c := range l.connections() {
		if c.application.Swap(false) {
			c.transport.Close()           // first, because TLS would wait for a client that does not read
			go c.end(net.ErrClosed, true) // cancelling a fetch may read from a hung disk; Close waits for that request
			n++
		}
	}
	return n
}
