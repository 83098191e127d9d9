package statement

import (
	"strconv"
	"strings"
)

// readColumns reads what the clauses of ALTER TABLE do to columns. It advances its own copy of the scanner.
func (st *Statement) readColumns(s scanner) {
	if s.take("WAIT") {
		s.next()
	}
	s.take("NOWAIT")
	for more := true; more; more = s.take(",") {
		st.readClause(&s)
		for ; s.class != end && !s.is(","); s.skip() {
			st.ChangesKey = st.ChangesKey || s.is("PRIMARY")
		}
	}
}

func (st *Statement) readClause(s *scanner) {
	verb := s.token
	if s.take("CONVERT") {
		st.Converts = st.Converts || s.is("TO")
		return
	}
	if s.take("ALTER") {
		s.take("COLUMN")
		name := s.columnName()
		if s.take("SET") && s.is("DEFAULT") {
			st.Defaulted = append(st.Defaulted, name)
		}
		return
	}
	if !s.take("ADD", "DROP", "MODIFY", "CHANGE", "RENAME") {
		return
	}
	if !s.take("COLUMN") && (verb.is("RENAME") || s.atOtherObject()) {
		return
	}
	s.takeAll("IF", "NOT", "EXISTS")
	if verb.is("ADD") {
		list := s.take("(")
		for more := true; more; more = list && s.take(",") {
			st.readAddition(s)
		}
		return
	}
	c := Column{From: s.columnName()}
	switch {
	case verb.is("MODIFY"):
		c.To = c.From
	case verb.is("CHANGE", "RENAME"):
		s.take("TO")
		c.To = s.columnName()
	}
	if verb.is("MODIFY", "CHANGE") {
		c.Type = strings.Clone(strings.ToLower(s.text))
		c.Length, c.Scale = typeSizes(*s)
		c.Serial = isSerial(*s)
	}
	st.Columns = append(st.Columns, c)
}

// typeSizes reads the numbers that follow the name of a type. It advances its own copy of the scanner.
func typeSizes(s scanner) (length, scale int) {
	if s.next(); !s.take("(") {
		return 0, 0
	}
	length, _ = strconv.Atoi(s.text) // an ENUM has labels there
	if s.next(); s.take(",") {
		scale, _ = strconv.Atoi(s.text)
	}
	return length, scale
}

// isSerial reports whether the rest of a clause has AUTO_INCREMENT. It advances its own copy of the scanner.
func isSerial(s scanner) bool {
	for s.class != end && !s.is(",", "AUTO_INCREMENT", "SERIAL") {
		s.skip()
	}
	return s.is("AUTO_INCREMENT", "SERIAL")
}

// atOtherObject reports whether ADD or DROP is followed by something else than a column.
func (s *scanner) atOtherObject() bool {
	if s.is("PERIOD", "SYSTEM", "VECTOR") { // these are not reserved, so a column may have such a name
		ahead := *s
		ahead.next()
		return ahead.is("FOR", "VERSIONING", "INDEX", "KEY")
	}
	return s.is("PRIMARY", "INDEX", "KEY", "UNIQUE", "FULLTEXT", "SPATIAL", "FOREIGN", "CONSTRAINT", "CHECK", "PARTITION")
}

func (st *Statement) readAddition(s *scanner) {
	c := Column{To: s.columnName(), Null: true}
	// With explicit_defaults_for_timestamp=OFF, a TIMESTAMP is NOT NULL unless it is declared otherwise.
	nullable := !s.is("TIMESTAMP")
	for s.class != end && !s.is(",", ")") {
		nullable = nullable || s.is("NULL")
		if s.take("DEFAULT") {
			c.Null = c.Null && s.is("NULL")
			continue
		}
		st.ChangesKey = st.ChangesKey || s.is("PRIMARY")
		c.Null = c.Null && !s.is("NOT", "AS", "AUTO_INCREMENT", "SERIAL", "PRIMARY")
		s.skip()
	}
	c.Null = c.Null && nullable
	st.Columns = append(st.Columns, c)
}

func (s *scanner) columnName() string {
	text := strings.Clone(s.text)
	s.next()
	return text
}
