package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// privileges are the privileges of the connector's user, including those of its active roles.
type privileges struct {
	account string     // as GRANT takes it
	grants  [][]string // the rows of SHOW GRANTS. MariaDB's have the hash of the password
}

func readRights(ctx context.Context, k *mywire.Conn) (r privileges, err error) {
	row, err := k.One(ctx, "SELECT CURRENT_USER()")
	if err != nil {
		return r, err
	}
	r.account = mywire.Quote(row[0])
	if at := strings.LastIndexByte(row[0], '@'); at >= 0 {
		r.account = mywire.Quote(row[0][:at]) + "@" + mywire.Quote(row[0][at+1:])
	}
	r.grants, err = k.All(ctx, "SHOW GRANTS")
	return r, err
}

// has reports whether the user has one of some privileges on an object, such as *.*.
func (r privileges) has(object string, privileges ...string) bool {
	for _, row := range r.grants {
		list, _, found := strings.Cut(strings.TrimPrefix(row[0], "GRANT "), " ON "+object+" TO ")
		for name := range strings.SplitSeq(list, ", ") {
			if found && (name == "ALL PRIVILEGES" || slices.Contains(privileges, name)) {
				return true
			}
		}
	}
	return false
}

// hasPartialRevokes reports whether a global privilege may not hold in each database.
func (r privileges) hasPartialRevokes() bool {
	return slices.ContainsFunc(r.grants, func(row []string) bool { return strings.HasPrefix(row[0], "REVOKE ") })
}

// grant returns a line of SQL.
func (r privileges) grant(privileges, object string) string {
	return "\nGRANT " + privileges + " ON " + object + " TO " + r.account + ";"
}

func (r privileges) check(c connect.Config, s server) error {
	needed := [][]string{{"REPLICATION SLAVE"}, {"REPLICATION CLIENT", "BINLOG MONITOR", "SUPER"}}
	if m := modeOf(c); !s.gtids && (m.Copies || m.OnGap || capture.SignalList.Get(c) != "" || capture.SignalTable.Get(c) != "") {
		needed = append(needed, []string{"RELOAD"}) // a copy begins at a new file of the log
	}
	var missing []string
	for _, alternatives := range needed {
		if !r.has("*.*", alternatives...) {
			missing = append(missing, alternatives[0])
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return keyError(user, "the user %s lacks rights for the log. Run:%s", user.Get(c), r.grant(strings.Join(missing, ", "), "*.*"))
}

// unlessDenied returns nil for an error about a missing privilege, and any other error unchanged.
func unlessDenied(err error) error {
	if errorNumber(err) == noPrivilege {
		return nil
	}
	return err
}
