package worker

// EnsureTopic creates a topic unless it exists.
var EnsureTopic = ensureTopic
