package api

import "github.com/millrace-io/millrace/internal/kafka"

// named counts how often a request names the same thing. Kafka answers once for each mention. Here the repeats are limited, so that the
// response to a small request is bounded by the size of the cluster, and fits into memory.
type named[K comparable] map[K]int

// maxNamed is how often one request may ask for the same thing.
const maxNamed = 4

// check counts a mention of a thing. The error carries INVALID_REQUEST: the request names it too often.
func (n *named[K]) check(thing K) error {
	if *n == nil {
		*n = make(named[K])
	}
	if (*n)[thing]++; (*n)[thing] > maxNamed {
		return kafka.InvalidRequest.Errorf("the request names the same resource more than %d times", maxNamed)
	}
	return nil
}
