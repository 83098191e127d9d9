package connect

import (
	"net/url"
	"testing"
)

// StartStandby starts a physical standby of a server, and returns its address. more are options of pg_basebackup.
func StartStandby(t testing.TB, primary url.URL, more ...string) url.URL {
	return StartBackup(t, primary, append([]string{"--write-recovery-conf"}, more...)...)
}

// StartBackup starts a server from a backup of another. It continues in the same timeline, as one does from a snapshot of the disk.
func StartBackup(t testing.TB, primary url.URL, more ...string) url.URL {
	options := append([]string{"-d", primary.String(), "--checkpoint=fast", "--no-sync"}, more...)
	primary.Host = runPostgres(t, "pg_basebackup", options...)
	return primary
}
