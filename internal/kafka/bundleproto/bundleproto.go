// Package bundleproto has what `doctor --bundle` and the nodes share about the tag inspect of DescribeCluster.
package bundleproto

// The kinds that a node answers, besides those of package profile.
const (
	// Metrics is the page /metrics, compressed with gzip.
	Metrics = "metrics"
	// Settings is the body of a DescribeConfigs response about the node, of SettingsVersion.
	Settings        = "settings"
	SettingsVersion = 4
)
