// Package peer owns the connections to the other nodes of the cluster: it dials, agrees on versions, matches responses to
// requests, and reports when a node goes away.
//
// A Pool has a connection per node and lane. Requests of one connection are answered in order, so what may be parked at the
// other node (a Fetch) and what must not wait (a heartbeat) have lanes of their own.
//
//	Call           a request and its response
//	Borrow         the same, with the response in lent memory
//	CallExclusive  Call on a connection of its own, which is reset when the caller gives up
//	Send           a message that may be lost: it never blocks, and is dropped while sixteen others wait
//	Watch          whether the process of a node is there
package peer
