package capture

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const migration = "ADD note varchar(9) NOT NULL DEFAULT 'new' FIRST"

// ghost runs statements like those of gh-ost, and not the tool. It stops the writers and copies again where the tool locks and catches up.
func ghost(r *mysqlRig, stopWriters func()) {
	quoted := func(text string) string { return strings.ReplaceAll(strings.ReplaceAll(text, "DB", r.name), `"`, "`") }
	r.exec(quoted(`create /* gh-ost */ table "DB"."_a_ghc" (id bigint auto_increment primary key, hint varchar(64), value varchar(4096));
		create /* gh-ost */ table "DB"."_a_gho" like "DB"."a";
		alter /* gh-ost */ table "DB"."_a_gho" ` + migration + `;
		insert /* gh-ost */ into "DB"."_a_ghc" (hint, value) values ('state', 'GhostTableMigrated');
		set transaction isolation level read committed;
		insert /* gh-ost "DB"."a" */ ignore into "DB"."_a_gho" (id, v) (select id, v from "DB"."a" force index (primary));
		create /* gh-ost */ table "DB"."_a_del" (id int auto_increment primary key) comment='ghost-cut-over-sentry'`))
	r.drain()
	stopWriters()
	r.exec(quoted(`delete /* gh-ost */ from "DB"."_a_gho"; replace /* gh-ost */ into "DB"."_a_gho" (id, v) select id, v from a;
		drop /* gh-ost */ table if exists "DB"."_a_del";
		rename /* gh-ost */ table "DB"."a" to "DB"."_a_del", "DB"."_a_gho" to "DB"."a";
		drop /* gh-ost */ table if exists "DB"."_a_ghc"; drop /* gh-ost */ table if exists "DB"."_a_del"`))
}

func percona(r *mysqlRig, _ func()) {
	program, err := exec.LookPath("pt-online-schema-change")
	testrun.Needs(r.t, "Percona Toolkit", err == nil)
	out, complaint, err := process.Run(patience, program, "--alter", migration, "--execute", "--no-version-check", "--recursion-method=none",
		"--chunk-size=100", fmt.Sprintf("h=%s,P=%s,u=root,D=%s,t=a", r.server.Host, r.server.Port, r.name))
	if err != nil {
		r.t.Fatalf("%v\n%s%s", err, out, complaint)
	}
}

// A migration rebuilds a table under four writers. Its shadow tables are not captured, and the table is not copied again.
func TestMySQLOnlineMigrations(t *testing.T) {
	testrun.NeedsLong(t)
	const rows = 5000
	eachProduct(t, mysqlserver.MySQL8, func(t *testing.T, p mysqlserver.Product) {
		server, c := mysqlserver.Start(t, p), startCluster(t)
		w := c.worker()
		for name, tool := range map[string]func(*mysqlRig, func()){"ghost": ghost, "percona": percona} {
			t.Run(name, func(t *testing.T) {
				r := newMySQLRig(t, name, server, c, w)
				r.fill(rows)
				r.start("table.include.list=" + name + ".(a|marks)")
				stop := r.scribble(2 * rows)
				tool(r, stop)
				stop()
				r.exec("INSERT INTO a (id, v) VALUES (-1, 1)")
				r.drain()
				r.wrote("a", 1, `"after":{"note":"new","id":-1,"v":1}`)
				if reads := r.mirrorsOnce("a").ops["r"]; reads != rows {
					t.Errorf("the snapshots have read %d rows of %d", reads, rows)
				}
			})
		}
	})
}
