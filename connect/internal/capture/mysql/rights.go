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

// readable has the objects of the right SELECT. A right to some columns counts, since the catalog then shows their table.
type readable []object

// object is a table or, without a name, all tables of the databases that match it as for LIKE.
type object struct {
	relation
	Except string `json:"except,omitempty"` // the databases of MySQL's partial revokes, each between two zero bytes
}

const grantedName = "(?:\\*|`((?:[^`]|``)+)`)"

var selectRight = regexp.MustCompile(`^(GRANT|REVOKE) (?:ALL PRIVILEGES|SELECT.*?) ON ` + grantedName + `\.` + grantedName + ` `)

// objects returns those of the right SELECT in the lines with a verb. A * gives "".
func (r rights) objects(verb string) (all readable) {
	for _, row := range r.grants {
		if m := selectRight.FindStringSubmatch(row[0]); m != nil && m[1] == verb {
			all = append(all, object{relation: relation{strings.ReplaceAll(m[2], "``", "`"), strings.ReplaceAll(m[3], "``", "`")}})
		}
	}
	return all.sorted()
}

func (r rights) readable() readable {
	all := r.objects("GRANT")
	if len(all) > 0 && all[0].Database == "" {
		all[0].Database = "%"
		for _, revoked := range r.objects("REVOKE") {
			all[0].Except += "\x00" + revoked.Database + "\x00"
		}
	}
	return all
}

func (r readable) sorted() readable {
	slices.SortFunc(r, func(a, b object) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Except, b.Except))
	})
	return slices.Compact(r)
}

// matcher returns a function that reports whether the objects have a table or, without a name, a whole database.
func (r readable) matcher() func(relation) bool {
	var patterns []string
	for _, o := range r {
		if o.Name == "" && o.Except == "" {
			patterns = append(patterns, o.Database)
		}
	}
	databases := anyLike(patterns)
	return func(t relation) bool {
		return databases.MatchString(t.Database) || slices.ContainsFunc(r, func(o object) bool {
			return o.relation == t || o.Except != "" && !strings.Contains(o.Except, "\x00"+t.Database+"\x00")
		})
	}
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
