package mysql

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// channel is a replication channel: a replica's connection to one source.
type channel struct {
	running bool
	behind  time.Duration
	problem string // why it does not run
	filter  filter
	applied binlog.Position // in the log of MySQL's source
	hidden  bool            // the user may not see its lag and its filter
}

// stoppedByHand is the problem of a channel that has no error.
const stoppedByHand = "it was stopped"

// channels returns the server's replication channels. A primary has none.
func (s server) channels(ctx context.Context, k *mywire.Conn) (all []channel, err error) {
	query := "SHOW REPLICA STATUS"
	if s.mariaDB {
		query = "SHOW ALL SLAVES STATUS"
	}
	rows, err := k.Named(ctx, query)
	if s.mariaDB && errorNumber(err) == noPrivilege {
		return hiddenChannels(ctx, k)
	}
	for _, row := range rows {
		if !strings.HasPrefix(row["Channel_Name"], "group_replication_") { // these have no receiver
			all = append(all, newChannel(row))
		}
	}
	return all, err
}

// hiddenChannels returns what MariaDB tells a user without SLAVE MONITOR.
func hiddenChannels(ctx context.Context, k *mywire.Conn) ([]channel, error) {
	row, err := k.One(ctx, `SELECT VARIABLE_VALUE > 0, @@gtid_slave_pos <> '' AND @@read_only NOT IN ('0', 'OFF')
		FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'SLAVES_RUNNING'`)
	if err != nil || !slices.Contains(row, "1") {
		return nil, err
	}
	return []channel{{running: row[0] == "1", problem: "SHOW REPLICA STATUS has the cause", hidden: true}}, nil
}

func newChannel(row map[string]string) channel {
	runs := func(thread string) bool {
		return cmp.Or(row["Replica_"+thread+"_Running"], row["Slave_"+thread+"_Running"]) == "Yes"
	}
	seconds, _ := strconv.Atoi(cmp.Or(row["Seconds_Behind_Source"], row["Seconds_Behind_Master"])) // NULL while it is stopped
	c := channel{running: runs("IO") && runs("SQL"), behind: time.Duration(seconds) * time.Second, filter: newFilter(row, "Replicate_")}
	c.applied, _ = parseBinlogPosition(row["Relay_Source_Log_File"], row["Exec_Source_Log_Pos"]) // MariaDB has other columns
	if row["Last_SQL_Error"] != "" {                                                             // its text may quote a row
		c.problem = "a transaction has failed with error " + row["Last_SQL_Errno"]
	} else if !c.running {
		c.problem = cmp.Or(row["Last_IO_Error"], stoppedByHand)
	}
	return c
}

// replicates reports whether changes come from another server. A promoted replica may keep a stopped channel.
func (s server) replicates(channels []channel) bool {
	return s.on("wsrep_on") || slices.ContainsFunc(channels, func(c channel) bool { return c.running || s.readOnly })
}

// filter has the options by which a server leaves changes out of its log, or out of replication.
type filter struct {
	databases, ignoredDatabases []string
	tables, ignoredTables       []string
	patterns, ignoredPatterns   []string // as for LIKE
}

func newFilter(status map[string]string, prefix string) filter {
	list := func(column string) []string {
		return strings.FieldsFunc(status[prefix+column], func(c rune) bool { return c == ',' })
	}
	return filter{list("Do_DB"), list("Ignore_DB"), list("Do_Table"), list("Ignore_Table"), list("Wild_Do_Table"), list("Wild_Ignore_Table")}
}

// dropped returns the tables whose changes do not pass. It asks the options in the server's order.
func (f filter) dropped(tables []relation) []relation {
	wanted, ignored := anyLike(f.patterns), anyLike(f.ignoredPatterns)
	return slices.DeleteFunc(slices.Clone(tables), func(r relation) (passes bool) {
		switch name := r.String(); {
		case !slices.Contains(f.databases, r.Database) && (len(f.databases) > 0 || slices.Contains(f.ignoredDatabases, r.Database)):
			return false
		case slices.Contains(f.tables, name):
			return true
		case slices.Contains(f.ignoredTables, name):
			return false
		default:
			return wanted.MatchString(name) || !ignored.MatchString(name) && len(f.tables)+len(f.patterns) == 0
		}
	})
}

var wildcards = strings.NewReplacer(`\\_`, "_", `\\%`, "%", "_", ".", "%", ".*", ",", "|")

func anyLike(patterns []string) *regexp.Regexp {
	quoted := regexp.QuoteMeta(strings.ToValidUTF8(strings.Join(patterns, ","), "_"))
	return regexp.MustCompile("(?s)^(" + wildcards.Replace(quoted) + ")$")
}
