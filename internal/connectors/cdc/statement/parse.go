package statement

import (
	"cmp"
	"strings"
)

// Parse reads a statement in UTF-8. The result shares no memory with the text.
func Parse(text string, session Session) Statement {
	p := newParser(text, session)
	p.found.Kind = p.statement()
	if p.found.Kind == Unknown || p.nameMissing {
		p = newParser(text, session)
		p.allNames()
	}
	p.found.Database = cmp.Or(p.found.Database, p.stored(session.Database))
	return p.found
}

type parser struct {
	scanner
	found       Statement
	nameMissing bool
}

func newParser(text string, session Session) parser {
	p := parser{scanner: scanner{session: session, rest: text}}
	p.next()
	return p
}

func (p *parser) statement() Kind {
	for p.take("SET") {
		if !p.take("STATEMENT") {
			return Inert // a password or a default role
		}
		p.skipPast("FOR")
	}
	if p.take("ANALYZE", "WITH") { // MariaDB runs the statement that it analyzes
		p.skipTo("INSERT", "REPLACE", "UPDATE", "DELETE", "SELECT", "TABLE", "TABLES")
		if p.is("TABLE", "TABLES") {
			return Inert
		}
	}
	switch {
	case p.take("BEGIN"):
		return Begin
	case p.take("COMMIT"):
		return Commit
	case p.take("SAVEPOINT"):
		p.savepoint()
		return Savepoint
	case p.take("ROLLBACK"):
		return p.rollback()
	case p.take("XA"):
		return p.xa()
	case p.is("CREATE", "ALTER", "DROP", "RENAME"):
		return p.definition()
	case p.take("TRUNCATE"):
		p.take("TABLE")
		p.table()
		return Truncate
	case p.take("REPAIR"):
		return p.repair()
	case p.take("OPTIMIZE"):
		for p.take("TABLE", "TABLES", ",") && p.isName() {
			p.found.Optimized = append(p.found.Optimized, p.qualifiedName())
		}
		return Inert
	case p.class == end, p.is("GRANT", "REVOKE", "FLUSH", "RELEASE", "INSTALL", "UNINSTALL"):
		return Inert
	}
	return p.write()
}

func (p *parser) rollback() Kind {
	if !p.skipPast("TO") {
		return Rollback
	}
	p.savepoint()
	if p.isName() { // the first word was SAVEPOINT, which may also be a name
		p.savepoint()
	}
	return RollbackTo
}

func (p *parser) savepoint() { p.found.Label = strings.Clone(strings.ToLower(p.identifier())) }

var xaVerbs = map[string]Kind{"START": XAStart, "END": XAEnd, "PREPARE": XAPrepare, "COMMIT": XACommit, "ROLLBACK": XARollback}

func (p *parser) xa() Kind {
	kind := xaVerbs[strings.ToUpper(p.identifier())]
	var id strings.Builder
	for ; p.class != end && !p.is("ONE"); p.next() {
		if p.is("X") {
			id.WriteString("X")
		} else {
			id.WriteString(strings.ToLower(p.text))
		}
	}
	p.found.Label = id.String()
	if kind == XACommit && p.is("ONE") {
		return XACommitOnePhase
	}
	return kind
}

func (p *parser) write() Kind {
	switch {
	case p.take("INSERT", "REPLACE"):
		p.takeAll("LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY", "IGNORE", "INTO")
		p.table()
	case p.take("LOAD"):
		p.skipPast("TABLE")
		p.table()
	case p.take("UPDATE"):
		p.takeAll("LOW_PRIORITY", "IGNORE")
		p.references()
	case p.take("DELETE"):
		p.skipPast("FROM")
		p.references()
	case !p.is("SELECT", "DO", "CALL"):
		return Unknown
	}
	return Write
}

// references reads the tables of a join.
func (p *parser) references() {
	for more := true; more; more = p.take(",", "JOIN", "STRAIGHT_JOIN", "USING", "FROM") {
		p.takeAll("(")
		if p.isName() && !p.is("SELECT") {
			p.table()
		}
		p.skipTo(",", "JOIN", "STRAIGHT_JOIN", "USING", "FROM", "SET")
	}
}

// definition passes the options before the kind of object, such as DEFINER = user@host.
func (p *parser) definition() Kind {
	verb := p.token
	losesRows := false
	for p.next(); p.class != end; p.next() {
		switch {
		case p.take("=", "@"): // the value may look like a keyword
		case p.is("REPLACE", "IGNORE"):
			losesRows = true
		case p.is("TEMPORARY", "USER", "ROLE", "SERVER", "TABLESPACE", "LOGFILE", "INSTANCE", "RESOURCE", "REFERENCE"):
			return Inert
		case p.take("TABLE", "TABLES"):
			p.found.Replaces = losesRows && verb.is("CREATE")
			p.found.Unlogged = losesRows && !p.found.Replaces
			return p.tableDefinition(verb)
		case p.take("INDEX"):
			p.skipPast("ON")
			p.table()
			return AlterTable
		case p.take("DATABASE", "SCHEMA"):
			return p.databaseDefinition(verb, losesRows)
		case p.take("VIEW", "TRIGGER", "PROCEDURE", "FUNCTION", "EVENT", "SEQUENCE", "PACKAGE", "LIBRARY"):
			p.skipCondition()
			p.found.Database = p.qualifiedName().Database
			return Definition
		}
	}
	return Unknown
}

func (p *parser) databaseDefinition(verb token, replaces bool) Kind {
	p.skipCondition()
	if !verb.is("ALTER") || !p.is("DEFAULT", "CHARACTER", "CHAR", "CHARSET", "COLLATE", "ENCRYPTION", "READ", "COMMENT") {
		p.found.Database = p.stored(p.identifier())
	}
	if verb.is("DROP") || replaces {
		return DropDatabase
	}
	return Definition
}

func (p *parser) tableDefinition(verb token) Kind {
	p.skipCondition()
	switch {
	case verb.is("DROP"):
		p.tables()
		return DropTable
	case verb.is("ALTER"):
		table := p.table()
		p.found.readColumns(p.scanner)
		p.alterations(table)
		return AlterTable
	case verb.is("RENAME"):
		for more := true; more; more = p.take(",") {
			from := p.table()
			p.skipPast("TO")
			p.found.Renames = append(p.found.Renames, Rename{from, p.table()})
		}
		return RenameTable
	}
	p.table()
	for ; p.class != end; p.next() {
		p.found.Unlogged = p.found.Unlogged || p.is("SELECT", "TABLE") // with binlog_format=ROW, the server logs it without the query
	}
	return CreateTable
}

func (p *parser) alterations(table Name) {
	move := Exchange
	for p.class != end {
		switch {
		case p.take("RENAME"):
			if !p.is("COLUMN", "INDEX", "KEY") {
				p.take("TO", "AS", "=")
				p.found.Renames = []Rename{{table, p.table()}} // of several, the last acts
			}
		case p.take("DROP"):
			if p.is("PARTITION") {
				p.found.Unlogged, p.found.Clears = true, DropPartition
			}
		case p.take("TRUNCATE"):
			if p.is("PARTITION") {
				p.found.Unlogged, p.found.Clears = true, TruncatePartition
			}
		case p.take("REORGANIZE"): // the server drops the rows whose values the new lists lack; ranges cannot shrink
			for ; p.class != end; p.next() {
				p.found.Unlogged = p.found.Unlogged || p.is("IN")
			}
		case p.take("DISCARD", "IMPORT"):
			p.found.Unlogged = p.found.Unlogged || p.is("PARTITION", "TABLESPACE")
		case p.take("CONVERT"):
			if p.is("PARTITION") {
				move = Detach
			} else if p.is("TABLE") {
				move = Attach
			}
		case p.take("TABLE"):
			p.found.Move, p.found.Partner = move, p.table()
			p.found.Unlogged = true
		default:
			p.skip()
		}
	}
}

func (p *parser) repair() Kind {
	if !p.take("TABLE", "TABLES") {
		return Inert // a view
	}
	p.tables()
	p.found.Unlogged = true
	return AlterTable
}

func (p *parser) skipCondition() { p.takeAll("IF", "NOT", "EXISTS") }

// allNames takes each name for a table.
func (p *parser) allNames() {
	for seen := map[Name]bool{}; p.class != end; {
		if !p.isName() || p.class == word && span(p.text, isDigit) == len(p.text) {
			p.next()
		} else if n := p.qualifiedName(); !seen[n] {
			seen[n] = true
			p.found.Tables = append(p.found.Tables, n)
		}
	}
}

func (p *parser) tables() {
	for more := true; more; more = p.take(",") {
		p.table()
	}
}

// table reads the name of a target.
func (p *parser) table() Name {
	n := p.qualifiedName()
	p.found.Database = cmp.Or(p.found.Database, n.Database)
	p.found.Tables = append(p.found.Tables, n)
	return n
}

func (p *parser) qualifiedName() Name {
	p.take(".")
	database, object := p.session.Database, p.identifier()
	if p.take(".") && p.isName() {
		database, object = object, p.identifier()
	}
	return Name{p.stored(database), p.stored(object)}
}

func (p *parser) identifier() string {
	text := p.text
	p.nameMissing = p.nameMissing || !p.isName()
	p.next()
	return text
}

// stored returns a name as the server keeps it.
func (p *parser) stored(name string) string {
	if p.session.LowerCase {
		name = strings.ToLower(name)
	}
	if name == p.session.Database { // BEGIN allocates nothing
		return p.session.Database
	}
	return strings.Clone(name)
}
