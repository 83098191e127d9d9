package cli_test

import "testing"

func TestKafkaConfigsChangesTheLogLevel(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	for _, setting := range []string{"root=ERROR", "root=WARN"} {
		s.tells(0, "kafka-configs --broker-logger 1 --alter --add-config "+setting, "Completed")
		s.tells(0, "kafka-configs --broker-logger 1 --describe", setting)
	}
}
