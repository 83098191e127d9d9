package connect

import (
	"net/url"
	"testing"
)

// StartStandby starts a physical standby of a server, and returns its address. more are options of pg_basebackup.
func StartStandby(t testing.TB, primary url.URL, more ...string) url.URL {
	options := append([]string{"-d", primary.String(), "--write-recovery-conf", "--checkpoint=fast", "--no-sync"}, more...)
	primary.Host = runPostgres(t, "pg_basebackup", options...)
	return primary
}
