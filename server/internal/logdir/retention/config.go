package retention

import "github.com/millrace-io/millrace/config"

// BrokerKeys returns the broker settings that this package implements.
func BrokerKeys() []config.Key {
	return []config.Key{
		{Name: "log.retention.check.interval.ms", Type: config.Long, Default: config.Value("300000"), Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "How often logs are checked for segments that are eligible for deletion."},
	}
}
