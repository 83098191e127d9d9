package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// publication is a row of pg_publication.
type publication struct {
	allTables, viaRoot, owned bool
	inserts, updates, deletes bool
	generated                 bool // it has the stored generated columns
}

// findPublication returns the connector's publication, or nil.
func (k *catalog) findPublication() (*publication, error) {
	p := &publication{}
	err := k.db.QueryRow(k.ctx, `SELECT puballtables, pubviaroot, pg_has_role(pubowner, 'USAGE'), pubinsert, pubupdate, pubdelete,
		to_jsonb(p) @> '{"pubgencols": "s"}' FROM pg_publication p WHERE pubname = $1`, publicationName.Get(k.c)).
		Scan(&p.allTables, &p.viaRoot, &p.owned, &p.inserts, &p.updates, &p.deletes, &p.generated)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return p, err
}

// identityRule is an item of replica.identity.autoset.values.
type identityRule struct {
	tables   envelope.Patterns
	identity string // see listedTable.identity
}

func parseIdentities(items []string) (rules []identityRule, err error) {
	for _, item := range items {
		colon := strings.LastIndexByte(item, ':')
		word, index, _ := strings.Cut(strings.TrimSpace(item[colon+1:]), " ")
		rule := identityRule{identity: strings.ToUpper(word)}
		switch {
		case colon > 0 && rule.identity == "INDEX" && index != "":
			rule.identity = "USING INDEX " + quote(strings.Trim(index, ` "`))
		case colon <= 0 || index != "" || !slices.Contains([]string{"DEFAULT", "FULL", "NOTHING"}, rule.identity):
			return nil, errors.New("expected REGEX:DEFAULT, REGEX:FULL, REGEX:NOTHING or REGEX:INDEX NAME")
		}
		if rule.tables, err = envelope.ParsePatterns(item[:colon]); err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

// setup is what the connector changes in the database before it reads. The validation and the task share it.
type setup struct {
	sql       string  // a line for each statement
	touched   listing // the user must own these
	allTables bool    // it creates a publication of all tables
	publishes bool    // it creates or alters the publication
	// These tables are left out, because the server would refuse their updates and deletions.
	unfit    listing // they have no replica identity
	hindered conflictTables
	// conflicting keep their replica identity, because that of replica.identity.autoset.values would have the same effect.
	conflicting listing
}

// planSetup compares the database with the settings. former are the tables that the connector has captured so far. It removes only those
// from a publication, which another connector may share.
func planSetup(c connect.Config, srv server, p *publication, tables listing, former []uint32) (s setup, err error) {
	tables = tables.clone()
	name, mode := quote(publicationName.Get(c)), publicationMode.Get(c)
	mayAlter := p != nil && p.owned && (mode == "filtered" || mode == "all_tables" && p.allTables)
	generated := srv.publishesGenerated() && (p == nil || p.generated || mayAlter) // if a table needs it
	published := tables.where(func(t *listedTable) bool { return t.published })
	if err := s.setIdentities(c, p, tables, published.byOID(), generated); err != nil {
		return s, err
	}
	before, options := len(s.sql), fmt.Sprintf("publish_via_partition_root = %t", viaRoot.Get(c))
	if generated {
		options += ", " + withGenerated
	}
	create := func(what string) string {
		return fmt.Sprintf("\nCREATE PUBLICATION %s%s WITH (%s);", name, what, options)
	}
	wanted := tables.where(func(t *listedTable) bool { return (t.captured || t.signals) && t.logged && !t.member && !t.published })
	switch {
	case p != nil:
	case mode == "disabled":
		identities, additions := tables.sqlToPublish(wanted, publicationName.Get(c), generated)
		return s, keyError(publicationName, "the publication %s does not exist, and publication.autocreate.mode is disabled. Run:%s",
			name, s.sql+identities+create("")+additions)
	case mode == "all_tables":
		if unfit := tables.unidentified(tables); len(unfit) > 0 {
			return s, unfitError(unfit, "Set publication.autocreate.mode=filtered if they are not captured")
		}
		if refusals := tables.conflicts(tables, generated).refusals(c); refusals != nil {
			return s, refusals[0]
		}
		s.sql, s.allTables = s.sql+create(" FOR ALL TABLES"), true
	default:
		s.sql += create("")
	}
	if mode == "filtered" && (p == nil || !p.allTables) {
		if p == nil || p.updates || p.deletes {
			s.unfit, s.hindered = tables.unidentified(wanted), tables.conflicts(wanted, generated)
		}
		wanted = s.hindered.withoutConflicts(wanted.where(func(t *listedTable) bool { return len(s.unfit.unidentified(listing{t})) == 0 }))
		left := tables.where(func(t *listedTable) bool {
			return t.member && !t.captured && !t.signals && slices.Contains(former, t.oid)
		})
		if p == nil || !p.owned {
			left = nil // the stream ignores their changes
		}
		s.sql += wanted.sql(addTable, name) + left.sql("ALTER PUBLICATION %[2]s DROP TABLE ONLY %[1]s", name)
		s.touched, published = append(s.touched, wanted...), append(published, wanted...)
	}
	if mayAlter && !p.generated && (p.updates || p.deletes) && tables.conflicts(published, false)[storedColumn] != nil {
		s.sql = "\nALTER PUBLICATION " + name + " SET (" + withGenerated + ");" + s.sql // first, since a user may run the lines one by one
	}
	s.publishes = len(s.sql) > before
	return s, nil
}

// refusals returns an error for each identityConflict.
func (all conflictTables) refusals(c connect.Config) (errs []error) {
	for _, text := range all.sentences("the publication would make UPDATE and DELETE fail on %s: %s", publicationName.Get(c)) {
		errs = append(errs, keyError(publicationMode, "%s", text))
	}
	return errs
}

// setIdentities plans replica.identity.autoset.values, and changes the listing as if that were done.
func (s *setup) setIdentities(c connect.Config, p *publication, tables listing, published map[uint32]*listedTable, generated bool) error {
	rules, _ := parseIdentities(identities.Get(c)) // checked with the key
	for _, t := range tables.where(func(t *listedTable) bool { return t.captured }) {
		wanted := ""
		for _, rule := range rules {
			switch is, err := rule.tables.Match(t.String()); {
			case err != nil:
				return err
			case is && wanted != "":
				return keyError(identities, "more than one item of replica.identity.autoset.values matches %s", t)
			case is:
				wanted = rule.identity
			}
		}
		switch {
		case wanted == "" || wanted == t.identity:
		case wanted == "FULL" && t.fullConflicts(t.publishedAs(published), generated),
			wanted != "FULL" && t.keyConflictsElsewhere(wanted),
			wanted != "FULL" && p != nil && (p.updates || p.deletes) && t.keyConflicts(wanted, t.publishedAs(published), generated):
			s.conflicting = append(s.conflicting, t)
		default:
			t.identity, t.keyLost, t.indexed = wanted, false, nil
			if slices.Contains(t.storedIndexes, strings.TrimPrefix(wanted, "USING INDEX ")) {
				t.indexed = t.stored // so the same transaction publishes the generated columns
			}
			s.sql += listing{t}.sql("ALTER TABLE %s REPLICA IDENTITY %s", wanted)
			s.touched = append(s.touched, t)
		}
	}
	return nil
}

const notAutoset = "replica.identity.autoset.values does not give %s that replica identity, because UPDATE and DELETE could then fail: " +
	"a published table needs a key or FULL, which must fit the column list, the row filter and the generated columns of each publication"

const (
	withGenerated  = "publish_generated_columns = stored"
	identityFull   = "ALTER TABLE %s REPLICA IDENTITY FULL"
	exceptedTables = "the publication %s leaves out %s with its EXCEPT clause; change that clause, or use another publication.name"
	addTable       = "ALTER PUBLICATION %[2]s ADD TABLE ONLY %[1]s"
)

func unfitError(unfit listing, otherwise string) connect.KeyError {
	return keyError(publicationMode, "the publication would make UPDATE and DELETE fail on tables without a replica identity: %s. "+
		"%s, or give each a primary key, or run:%s", unfit, otherwise, unfit.sql(identityFull))
}

// publisher carries out the setup on one connection.
type publisher struct {
	*capture.Task
	*catalog
	frame  *envelope.Frame
	former []uint32 // see planSetup
}

// publish returns the publication and the tables as they are afterwards. begun: the slot has changes that are not read yet. A table that
// cannot be published then does not stop the others: inspect reports it.
func (u *publisher) publish(begun bool) (p *publication, tables listing, err error) {
	if p, err = u.findPublication(); err != nil {
		return nil, nil, err
	}
	if p == nil && begun {
		return nil, nil, u.lostPublication()
	}
	if tables, err = u.list(u.frame); err != nil {
		return nil, nil, err
	}
	changed, err := u.prepare(p, tables)
	if begun && sqlState(err) == noPrivilege {
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		u.Warn(unpublished, "error", err)
		own := tables.clone()
		for _, t := range own.where(func(t *listedTable) bool { return !t.owned }) { // the next plan leaves them as they are
			t.captured, t.signals, t.member = false, false, false
		}
		changed, err = u.prepare(p, own)
	}
	if begun && slices.Contains([]string{noPrivilege, lockTimedOut, noTable, readOnly}, sqlState(err)) {
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		u.Warn(unpublished, "error", err)
		return p, tables, nil
	}
	if err != nil || !changed {
		return p, tables, err
	}
	if p, err = u.findPublication(); err != nil || p == nil {
		return nil, nil, cmp.Or(err, u.lostPublication())
	}
	tables, err = u.list(u.frame)
	return p, tables, err
}

const unpublished = "a new table is not in the publication yet, because the connector could not alter the publication. Changes to that " +
	"table are not captured until it is added; the other tables continue"

// prepare runs all statements of the setup, or none.
func (u *publisher) prepare(p *publication, tables listing) (changed bool, err error) {
	plan, err := planSetup(u.c, u.server, p, tables, u.former)
	if err != nil || plan.sql == "" {
		return false, err
	}
	// The application's statements queue behind an ALTER TABLE that waits.
	limit := fmt.Sprintf("SET LOCAL lock_timeout = %d;", shortLockTimeout(u.c).Milliseconds())
	if _, err := u.db.Exec(u.ctx, limit+plan.sql); err != nil {
		return false, fmt.Errorf("preparing the publication: %w. An administrator can run:%s", err, plan.sql)
	}
	u.Host.Event("the database is prepared", "sql", strings.TrimSpace(plan.sql))
	return true, nil
}

func (k *catalog) lostPublication() error {
	return fmt.Errorf("the slot %s has changes from a time without the publication %s, and the server cannot decode those. "+
		"If publication.name was changed, change it back. Otherwise drop the slot and set snapshot.mode=when_needed",
		slotName.Get(k.c), publicationName.Get(k.c))
}
