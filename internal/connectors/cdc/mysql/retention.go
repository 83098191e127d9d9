package mysql

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// retention is how long a server keeps its binlog. Hosted services override MySQL's variables, or give them another meaning.
type retention struct {
	limit   time.Duration // 0: no limit
	warning string        // a finding, or ""
}

// immediately stands for a service that purges a file as soon as it can, because 0 means no limit.
const immediately = time.Second

func readRetention(ctx context.Context, k *mywire.Conn, s server, host string) (retention, error) {
	rows, err := k.All(ctx, "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'")
	if err != nil && errorNumber(err) == 0 { // otherwise the table is missing or forbidden
		return retention{}, err
	}
	return retentionOf(s, host, slices.Concat(rows...)), nil
}

// retentionOf returns the retention of a server. rdsHours has the value of RDS's "binlog retention hours": it is empty if that setting
// cannot be read, and has "" for NULL.
func retentionOf(s server, host string, rdsHours []string) retention {
	const loses = " may purge the binlog at once, so even a short stop of the connector can lose changes. "
	_, hasEntra := s.variables["aad_auth_only"]
	switch {
	case len(rdsHours) > 0:
		if hours, _ := strconv.Atoi(rdsHours[0]); hours > 0 {
			return retention{limit: time.Duration(hours) * time.Hour}
		}
		return retention{immediately, "RDS" + loses + "Run: CALL mysql.rds_set_configuration('binlog retention hours', 168);"}
	case strings.Contains(host, ".rds.amazonaws.com"):
		return retention{s.retention(), "The setting 'binlog retention hours' of RDS is unknown, and by default RDS" + loses +
			"Grant SELECT on mysql.rds_configuration to the connector's user."}
	case s.retention() == 0 && (hasEntra || strings.Contains(host, ".mysql.database.azure.com")):
		return retention{immediately, "Azure" + loses + "Set the server parameter binlog_expire_logs_seconds, for example to 604800."}
	}
	return retention{limit: s.retention()}
}
