package restproxy

import (
	"maps"
	"slices"
)

// Patterns returns those of all routes.
func Patterns() []string { return slices.Collect(maps.Keys(new(Proxy).table())) }
