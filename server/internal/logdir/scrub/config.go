package scrub

import "github.com/millrace-io/millrace/config"

// BrokerKeys returns the broker settings that this package implements.
func BrokerKeys() []config.Key {
	return []config.Key{
		{Name: "log.scrub.interval.ms", Type: config.Long, Default: config.Value("604800000"), Valid: config.AtLeast(1), Importance: config.Low,
			Extension: true,
			Doc: "The pause between two passes of the scrubber, which checks all logs of a directory for corruption. The first pass begins " +
				"ten minutes after startup, or after this pause when that is shorter, and continues where an interrupted one stopped. " +
				"This setting is specific to Millrace."},
		{Name: "log.scrub.bytes.per.second", Type: config.Long, Default: config.Value("4194304"), Valid: config.AtLeast(0), Importance: config.Low,
			Extension: true,
			Doc:       "How fast the logs of each directory are read in the background to find corruption; 0 turns it off."},
	}
}
