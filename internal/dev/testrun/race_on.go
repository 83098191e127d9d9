//go:build race

package testrun

// Race reports whether the race detector is on. It allocates too, and makes sync.Pool drop values at random.
const Race = true
