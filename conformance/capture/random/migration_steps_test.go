package random

import (
	"fmt"
	"slices"
	"strings"
)

// migrated is a table that migrations change. Its first column is its key.
type migrated struct {
	name    string
	columns []*migratedColumn
}

type migratedColumn struct {
	columnKind
	name     string
	required bool
}

const migratedKeys = 12

func (c *migratedColumn) definition() string {
	if c.required {
		return c.name + " " + c.sqlType + " NOT NULL"
	}
	return c.name + " " + c.sqlType + " NULL"
}

func (p *pipeline) value(c *migratedColumn) string {
	if !c.required && p.random.IntN(5) == 0 {
		return "NULL"
	}
	return pick(p.random, c.values...)
}

func (p *pipeline) newName() string {
	return fmt.Sprint("c", p.names.Add(1))
}

func (p *pipeline) newTable(name string, kinds []columnKind) *migrated {
	t := &migrated{name: name, columns: []*migratedColumn{{kind("int", numberForm, "", "bigint"), "id", true}}}
	for _, k := range kinds {
		t.columns = append(t.columns, &migratedColumn{k, p.newName(), p.random.IntN(2) == 0})
	}
	p.create(t, name)
	p.insertEachValue(t)
	return t
}

// insertEachValue adds rows, with negative keys, that have each value of each column.
func (p *pipeline) insertEachValue(t *migrated) {
	for n := 0; slices.ContainsFunc(t.columns[1:], func(c *migratedColumn) bool { return n < len(c.values) }); n++ {
		p.exec("DELETE FROM %s WHERE %s = %d", t.name, t.columns[0].name, -1-n)
		p.insertWith(t, t.name, -1-n, func(c *migratedColumn) string { return c.values[n%len(c.values)] })
	}
}

// create makes a table with the columns of t and new rows.
func (p *pipeline) create(t *migrated, name string) {
	var parts []string
	for _, c := range t.columns {
		parts = append(parts, c.definition())
	}
	p.exec("CREATE TABLE %s (%s, PRIMARY KEY (%s))", name, strings.Join(parts, ", "), t.columns[0].name)
	if p.source.isPostgres() {
		p.exec("ALTER TABLE %s REPLICA IDENTITY FULL", name)
	}
	for _, key := range p.random.Perm(migratedKeys)[:8] {
		p.insert(t, name, key)
	}
}

func (p *pipeline) insert(t *migrated, table string, key int) { p.insertWith(t, table, key, p.value) }

func (p *pipeline) insertWith(t *migrated, table string, key int, value func(*migratedColumn) string) {
	names, values := t.columns[0].name, fmt.Sprint(key)
	for _, c := range t.columns[1:] {
		names, values = names+", "+c.name, values+", "+value(c)
	}
	p.exec("INSERT INTO %s (%s) VALUES (%s)", table, names, values)
}

func (p *pipeline) write(t *migrated) {
	key, c := p.random.IntN(migratedKeys), pick(p.random, t.columns[1:]...)
	if p.random.IntN(3) == 0 {
		p.exec("UPDATE %s SET %s = %s WHERE %s = %d", t.name, c.name, p.value(c), t.columns[0].name, key)
		return
	}
	p.exec("DELETE FROM %s WHERE %s = %d", t.name, t.columns[0].name, key)
	if p.random.IntN(4) > 0 {
		p.insert(t, t.name, key)
	}
}

var migrations = []func(*pipeline, *migrated){
	(*pipeline).addColumn, (*pipeline).addRequiredColumn, (*pipeline).dropColumn, (*pipeline).renameColumn, (*pipeline).replaceColumn,
	(*pipeline).changeType, (*pipeline).changeType, (*pipeline).changeType, (*pipeline).toggleNull,
	(*pipeline).truncate, (*pipeline).restore, (*pipeline).swap, (*pipeline).undoColumnRename, (*pipeline).undoTableRename,
}

func (p *pipeline) addColumn(t *migrated) {
	c := &migratedColumn{pick(p.random, p.kinds...), p.newName(), false}
	p.exec("ALTER TABLE %s ADD COLUMN %s", t.name, c.definition())
	t.columns = append(t.columns, c)
}

// addRequiredColumn does what Django does for a field with a default.
func (p *pipeline) addRequiredColumn(t *migrated) {
	c := &migratedColumn{pick(p.random, p.kinds...), p.newName(), true}
	if c.form == coordinatesForm && !p.source.isPostgres() {
		c.required = false // MySQL cannot add a spatial column as NOT NULL to a table with rows, even with a default
	}
	p.exec("ALTER TABLE %s ADD COLUMN %s DEFAULT (%s)", t.name, c.definition(), c.values[0])
	p.exec("ALTER TABLE %s ALTER COLUMN %s DROP DEFAULT", t.name, c.name)
	t.columns = append(t.columns, c)
}

func (p *pipeline) dropColumn(t *migrated) {
	at := 1 + p.random.IntN(len(t.columns)-1)
	p.exec("ALTER TABLE %s DROP COLUMN %s", t.name, t.columns[at].name)
	t.columns = slices.Delete(t.columns, at, at+1)
}

func (p *pipeline) renameColumn(t *migrated) {
	c, name := pick(p.random, t.columns...), p.newName()
	p.exec("ALTER TABLE %s RENAME COLUMN %s TO %s", t.name, c.name, name)
	c.name = name
}

// replaceColumn gives the name of a column to a new one, which is empty or filled beforehand.
func (p *pipeline) replaceColumn(t *migrated) {
	c := pick(p.random, t.columns[1:]...)
	c.required = false
	if p.random.IntN(2) == 0 {
		p.exec("ALTER TABLE %s DROP COLUMN %s", t.name, c.name)
		p.exec("ALTER TABLE %s ADD COLUMN %s", t.name, c.definition())
		return
	}
	p.exec("ALTER TABLE %s ADD COLUMN next_%s", t.name, c.definition())
	p.exec("UPDATE %s SET next_%s = %s", t.name, c.name, p.value(c))
	p.exec("ALTER TABLE %s DROP COLUMN %s", t.name, c.name)
	p.exec("ALTER TABLE %s RENAME COLUMN next_%s TO %[2]s", t.name, c.name)
}

func (p *pipeline) changeType(t *migrated) {
	for _, c := range t.columns {
		if c.becomes == nil || p.random.IntN(2) == 0 {
			continue
		}
		next := pick(p.random, c.becomes...)
		c.columnKind = p.kinds[slices.IndexFunc(p.kinds, func(k columnKind) bool { return k.sqlType == next })]
		p.alterColumn(t, c, fmt.Sprintf("TYPE %s USING %s::%[1]s", next, c.name))
	}
	t.columns[0].becomes = nil
}

func (p *pipeline) toggleNull(t *migrated) {
	c := pick(p.random, t.columns[1:]...)
	c.required = !c.required
	if !c.required {
		p.alterColumn(t, c, "DROP NOT NULL")
		p.exec("UPDATE %s SET %s = NULL", t.name, c.name)
		return
	}
	p.exec("UPDATE %s SET %s = %s WHERE %[2]s IS NULL", t.name, c.name, p.value(c))
	p.alterColumn(t, c, "SET NOT NULL")
}

func (p *pipeline) alterColumn(t *migrated, c *migratedColumn, inPostgres string) {
	if p.source.isPostgres() {
		p.exec("ALTER TABLE %s ALTER COLUMN %s %s", t.name, c.name, inPostgres)
	} else {
		p.exec("ALTER TABLE %s MODIFY %s", t.name, c.definition())
	}
}

func (p *pipeline) truncate(t *migrated) {
	p.exec("TRUNCATE TABLE %s", t.name)
	for _, key := range p.random.Perm(migratedKeys)[:5] {
		p.insert(t, t.name, key)
	}
}

// restore does what a dump does.
func (p *pipeline) restore(t *migrated) {
	p.exec("DROP TABLE IF EXISTS %s", t.name)
	p.create(t, t.name)
}

func (p *pipeline) swap(t *migrated) {
	p.create(t, "staged")
	p.exec("ALTER TABLE %s RENAME TO former", t.name)
	p.exec("ALTER TABLE staged RENAME TO %s", t.name)
	p.exec("DROP TABLE former")
}

// undoColumnRename is a deployment that is rolled back.
func (p *pipeline) undoColumnRename(t *migrated) {
	c, name := pick(p.random, t.columns[1:]...), p.newName()
	p.exec("ALTER TABLE %s RENAME COLUMN %s TO %s", t.name, c.name, name)
	p.exec("UPDATE %s SET %s = %s", t.name, name, p.value(c))
	p.exec("ALTER TABLE %s RENAME COLUMN %s TO %s", t.name, name, c.name)
}

func (p *pipeline) undoTableRename(t *migrated) {
	name := p.newName()
	p.exec("ALTER TABLE %s RENAME TO %s", t.name, name)
	p.exec("DELETE FROM %s WHERE %s < 4", name, t.columns[0].name)
	p.exec("ALTER TABLE %s RENAME TO %s", name, t.name)
}
