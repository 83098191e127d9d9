// Package testhooks gives this module's tests the controls of servers and clusters that are no public API.
//
// The controls need unexported fields of the packages server and kafkatest. So each of them stores its functions here when it is
// initialized, and a test gets them with the types of that package.
package testhooks

import (
	"context"
	"net"
	"time"
)

// DiskOps is a set of operations on a disk.
type DiskOps uint8

// The operations that a test can stall or fail.
const (
	DiskReads DiskOps = 1 << iota
	DiskWrites
	DiskSyncs
)

// Disk is a disk in memory that a test can break. After a crash or a kill, the disk that remains is as full as before, and neither stalls
// nor fails.
type Disk interface {
	// Stall has operations hang until Repair. The pattern is one of path.Match, for the whole name or, without a slash, for its last part.
	// The empty pattern matches every name.
	Stall(ops DiskOps, pattern string)
	// Stalled returns how many operations hang now.
	Stalled() int
	// Count counts operations from now until Repair. The function that it returns reads the counter.
	Count(ops DiskOps) (count func() int)
	// Fail has operations return an I/O error until Repair. The pattern is that of Stall.
	Fail(ops DiskOps, pattern string)
	// LeaveFree fills the disk with the files of other programs, so that a share of its 100 GiB stays free.
	LeaveFree(share float64)
	// Fill leaves no space free.
	Fill()
	// Repair ends all stalls and failures, and deletes the files of other programs.
	Repair()
	// Damage inverts one byte of a file. A negative position counts from the end.
	Damage(name string, position int64) error

	// List returns the paths of all files below a directory, in order. It ignores stalls and failures, as do the methods below.
	List(dir string) []string
	ReadFile(name string) ([]byte, error)
	// WriteFile creates or replaces a file, and creates the directories above it.
	WriteFile(name string, data []byte) error
	// Remove deletes a file, or a directory with its contents.
	Remove(name string) error
}

// Surroundings replace the external dependencies of a node. Its HTTP port is then in memory.
type Surroundings struct {
	// Store has the directory for tiered segments. Several nodes may share it.
	Store Disk
	// Sources connects to the sources of links; nil for TCP.
	Sources func(ctx context.Context, address string) (net.Conn, error)
	// Release returns the version that a starting node reports to its cluster, or "" for the real version.
	Release func() string
	// ClockOffset returns the offset that a starting node adds to the time that it reports to its cluster. It may be nil.
	ClockOffset func() time.Duration
}

// Setup gives the nodes of a cluster disks that break, and surroundings.
type Setup struct {
	Surroundings
	// Addresses are host:port of the brokers, in the order of their ids, later ones included. Two clusters in memory need different ones.
	Addresses []string
}

// Cluster controls the nodes of a cluster by their ids.
type Cluster interface {
	// Disk returns the disk of a node, which needs a Setup. KillNode, Crash and ReplaceDisk give the node another one.
	Disk(id int) Disk
	// ReplaceDisk gives an empty disk to a node that does not run.
	ReplaceDisk(id int)
	// SetProperty sets a property of a node, from its next start on.
	SetProperty(id int, key, value string)
	// LaunchNode is StartNode for a start that may hang or fail. It returns at once. The function that it returns waits for the outcome,
	// and abandons the start if ctx ends first.
	LaunchNode(id int) (wait func(ctx context.Context) error)
	// IsolateNode cuts the network between a node and all other nodes. Clients still reach the node.
	IsolateNode(id int)
	// IsolateReplication cuts the network between a broker and the other brokers. Controllers and clients still reach it.
	IsolateReplication(id int)
	// RejoinNode ends IsolateNode and IsolateReplication.
	RejoinNode(id int)
	// DialHTTP connects to the HTTP port of a node, which needs a Setup. It waits until the start has opened the port.
	DialHTTP(ctx context.Context, id int) (net.Conn, error)
}

// Server has the functions of package server, with its types *Disk, Option and *Server.
type Server[D, O, S any] struct {
	NewDisk  func() D
	Faults   func(D) Disk
	Surround func(Surroundings) O
	DialHTTP func(context.Context, S) (net.Conn, error)
}

// Kafkatest has the functions of package kafkatest, with its types Option and *Cluster.
type Kafkatest[O, C any] struct {
	NewDisk func() Disk
	With    func(Setup) O
	Control func(C) Cluster
}

// OfServer is a Server, and OfKafkatest a Kafkatest. This package cannot name their types, because both import it.
var OfServer, OfKafkatest any

// PartsOfServer is a func(*server.Server) *observe.Parts.
var PartsOfServer any
