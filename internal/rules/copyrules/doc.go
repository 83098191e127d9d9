// Package copyrules holds the rules that mirrors, links, backups and restores share when they copy between clusters.
//
//	kinds.go     the kinds of state that a failover must account for
//	topics.go    the role of a topic, by its name
//	settings.go  which settings of a topic are portable, and which of a group decide about records
//	acls.go      which changes of ACLs are safe together, and in which order
//	schemas.go   whether copied records keep the meaning of their schema ids
//	restored.go  how a restored topic is recognized
//
// The package is pure. Each copier keeps its own stored state and sends its own requests, and its tests run the cases of package copycases.
package copyrules
