// Package connectors moves a connector between two Connect clusters of one Kafka cluster, through their REST APIs.
//
// A move keeps no state outside the two workers. Its steps are:
//
//	step                                   origin    target
//	1  check                               runs      none, or an old stopped copy
//	2  write the configuration, marked     runs      stopped, marked
//	3  stop, and wait for the last commit  stopped   stopped, marked
//	4  copy the offsets, and compare       stopped   stopped, marked
//	5  remove the mark                     stopped   stopped, with the same offsets
//	6  resume                              stopped   runs
//
// The mark is a key in the configuration. It says that the offsets of this copy are not to be trusted, so the next move knows from any
// row which side has the true ones: the same move continues, and the opposite one resumes the origin as it was. Two stopped copies
// without a mark are either row 5, or were stopped by a user; the move continues only if their offsets agree.
package connectors
