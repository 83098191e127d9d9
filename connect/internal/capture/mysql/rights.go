package mysql

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/capture"
	"github.com/millrace-io/millrace/connect/internal/mywire"
)

// rights are those of the connector's user, with its active roles.
type rights struct {
	account string     // as GRANT takes it
	grants  [][]string // the rows of SHOW GRANTS. MariaDB's have the hash of the password
}

func readRights(ctx context.Context, k *mywire.Conn) (r rights, err error) {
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
func (r rights) has(object string, privileges ...string) bool {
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

func (r rights) readsAll(database string) bool {
	return r.has("*.*", "SELECT") || r.has(mywire.Quote(database)+".*", "SELECT")
}

// readable has the objects of the right SELECT. One without a name has all tables of the databases that match it as for LIKE.
type readable []relation

const grantedName = "(?:\\*|`((?:[^`]|``)+)`)"

var selectGrant = regexp.MustCompile(`^GRANT (?:ALL PRIVILEGES|SELECT(?:, .*?)?) ON ` + grantedName + `\.` + grantedName + ` TO `)

func (r rights) readable() (all readable) {
	for _, row := range r.grants {
		if m := selectGrant.FindStringSubmatch(row[0]); m != nil {
			all = append(all, relation{cmp.Or(strings.ReplaceAll(m[1], "``", "`"), "%"), strings.ReplaceAll(m[2], "``", "`")})
		}
	}
	return all.sorted()
}

func (r readable) sorted() readable {
	slices.SortFunc(r, func(a, b relation) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.Name, b.Name))
	})
	return slices.Compact(r)
}

// matcher returns a function that reports whether the objects have a table.
func (r readable) matcher() func(relation) bool {
	var patterns []string
	for _, object := range r {
		if object.Name == "" {
			patterns = append(patterns, object.Database)
		}
	}
	databases := anyLike(patterns)
	return func(t relation) bool { return databases.MatchString(t.Database) || slices.Contains(r, t) }
}

// grant returns a line of SQL.
func (r rights) grant(privileges, object string) string {
	return "\nGRANT " + privileges + " ON " + object + " TO " + r.account + ";"
}

func (r rights) check(c connect.Config, s server) error {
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

// unlessDenied drops the error of a missing right.
func unlessDenied(err error) error {
	if errorNumber(err) == noPrivilege {
		return nil
	}
	return err
}
