package capture

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// publication is a row of pg_publication.
type publication struct {
	allTables, viaRoot, owned bool
	inserts, updates, deletes bool
}

// findPublication returns the connector's publication, or nil.
func (k *catalog) findPublication() (*publication, error) {
	p := &publication{}
	err := k.db.QueryRow(k.ctx, `SELECT puballtables, pubviaroot, pg_has_role(pubowner, 'USAGE'), pubinsert, pubupdate, pubdelete
		FROM pg_publication WHERE pubname = $1`, publicationName.Get(k.c)).
		Scan(&p.allTables, &p.viaRoot, &p.owned, &p.inserts, &p.updates, &p.deletes)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return p, err
}

// identityRule is an item of replica.identity.autoset.values.
type identityRule struct {
	tables   envelope.Patterns
	identity string // see listed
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
	// unfit are tables that are left out, because the server would refuse their updates and deletions.
	unfit listing
}

// planSetup compares the database with the settings. former are the tables that the connector has captured so far. It removes only those
// from a publication, which another connector may share.
func planSetup(c connect.Config, p *publication, tables listing, former []uint32) (s setup, err error) {
	tables = tables.clone()
	if err := s.setIdentities(c, tables); err != nil {
		return s, err
	}
	name, mode, before := quote(publicationName.Get(c)), publicationMode.Get(c), len(s.sql)
	create := func(what string) string {
		return fmt.Sprintf("\nCREATE PUBLICATION %s%s WITH (publish_via_partition_root = %t);", name, what, viaRoot.Get(c))
	}
	wanted := tables.where(func(t *listed) bool { return (t.captured || t.signals) && t.logged && !t.member && !t.published })
	switch {
	case p != nil:
	case mode == "disabled":
		return s, keyError(publicationName, "the publication %s does not exist, and publication.autocreate.mode is disabled. Run:%s%s%s",
			name, s.sql+tables.unidentified(wanted).sql(identityFull), create(""), wanted.sql(addTable, name))
	case mode == "all_tables":
		if unfit := tables.unidentified(tables); len(unfit) > 0 {
			return s, unfitError(unfit, "Set publication.autocreate.mode=filtered if they are not captured")
		}
		s.sql, s.allTables = s.sql+create(" FOR ALL TABLES"), true
	default:
		s.sql += create("")
	}
	if mode == "filtered" && (p == nil || !p.allTables) {
		if p == nil || p.updates || p.deletes {
			s.unfit = tables.unidentified(wanted)
		}
		wanted = wanted.where(func(t *listed) bool { return len(s.unfit.unidentified(listing{t})) == 0 })
		left := tables.where(func(t *listed) bool { return t.member && !t.captured && !t.signals && slices.Contains(former, t.oid) })
		if p == nil || !p.owned {
			left = nil // the stream ignores their changes
		}
		s.sql += wanted.sql(addTable, name) + left.sql("ALTER PUBLICATION %[2]s DROP TABLE ONLY %[1]s", name)
		s.touched = append(s.touched, wanted...)
	}
	s.publishes = len(s.sql) > before
	return s, nil
}

// setIdentities plans replica.identity.autoset.values, and changes the listing as if that were done.
func (s *setup) setIdentities(c connect.Config, tables listing) error {
	rules, _ := parseIdentities(identities.Get(c)) // checked with the key
	for _, t := range tables.where(func(t *listed) bool { return t.captured }) {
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
		if wanted == "" || wanted == t.identity {
			continue
		}
		t.identity, t.keyLost = wanted, false
		s.sql += listing{t}.sql("ALTER TABLE %s REPLICA IDENTITY %s", wanted)
		s.touched = append(s.touched, t)
	}
	return nil
}

const (
	identityFull = "ALTER TABLE %s REPLICA IDENTITY FULL"
	addTable     = "ALTER PUBLICATION %[2]s ADD TABLE ONLY %[1]s"
)

func unfitError(unfit listing, otherwise string) connect.KeyError {
	return keyError(publicationMode, "the publication would make UPDATE and DELETE fail on tables without a replica identity: %s. "+
		"%s, or give each a primary key, or run:%s", unfit, otherwise, unfit.sql(identityFull))
}

// publish carries out the setup. begun: the slot has changes that are not read yet. A table that cannot be published then does not
// stop the others: inspect reports it.
func (s *session) publish(begun bool) error {
	p, err := s.findPublication()
	if err != nil {
		return err
	}
	if p == nil && begun {
		return s.lostPublication()
	}
	tables, err := s.list(s.format.frame)
	if err != nil {
		return err
	}
	s.publication = p
	err = s.prepareDatabase(tables)
	if begun && sqlState(err) == noPrivilege {
		s.warn(unpublished, "error", err)
		for _, t := range tables.where(func(t *listed) bool { return !t.owned }) { // the next plan leaves them as they are
			t.captured, t.signals, t.member = false, false, false
		}
		err = s.prepareDatabase(tables)
	}
	if begun && slices.Contains([]string{noPrivilege, lockTimedOut, noTable}, sqlState(err)) {
		s.warn(unpublished, "error", err)
		return nil
	}
	return err
}

const unpublished = "a new table is not published yet"

// prepareDatabase runs all statements of the setup, or none.
func (s *session) prepareDatabase(tables listing) error {
	plan, err := planSetup(s.c, s.publication, tables, s.at.Tables)
	if err != nil || plan.sql == "" {
		return err
	}
	if _, err := s.db.Exec(s.ctx, plan.sql); err != nil {
		return fmt.Errorf("preparing the publication: %w. An administrator can run:%s", err, plan.sql)
	}
	s.host.Event("the database is prepared", "sql", strings.TrimSpace(plan.sql))
	if s.publication, err = s.findPublication(); err == nil && s.publication == nil {
		return s.lostPublication()
	}
	return err
}

func (s *session) lostPublication() error {
	return fmt.Errorf("the slot %s has changes from a time without the publication %s, and the server cannot decode those. "+
		"If publication.name was changed, change it back. Otherwise drop the slot and set snapshot.mode=when_needed",
		slotName.Get(s.c), publicationName.Get(s.c))
}
