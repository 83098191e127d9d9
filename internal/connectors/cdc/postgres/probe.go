package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

const probeTimeout = 25 * time.Second

// serverInfo is what the validation and the inspection read from the database.
type serverInfo struct {
	server      server
	slot        *slot
	publication *publication
	tables      listing

	superuser, mayCreate, slotFree bool
	feedback                       bool // hot_standby_feedback
}

func (k *catalog) survey() (s serverInfo, err error) {
	s.server = k.server
	frame, err := quietFrame(k.c)
	if err != nil {
		return s, err
	}
	if s.publication, err = k.findPublication(); err != nil {
		return s, err
	}
	if s.tables, err = k.listTables(frame); err != nil || !modeOf(k.c).Streams {
		return s, err
	}
	if s.slot, err = k.slot(); err != nil {
		return s, err
	}
	// Hosted services have roles such as rds_superuser in place of the attribute.
	err = k.db.QueryRow(k.ctx, `SELECT
		EXISTS (SELECT FROM pg_roles WHERE (rolsuper OR rolname ~ 'superuser$|^azure_pg_admin$') AND pg_has_role(oid, 'MEMBER')),
		has_database_privilege(current_database(), 'CREATE'),
		(SELECT count(*) FROM pg_replication_slots) < current_setting('max_replication_slots')::int,
		current_setting('hot_standby_feedback')::bool`).Scan(&s.superuser, &s.mayCreate, &s.slotFree, &s.feedback)
	return s, err
}

// checkServer refuses a server that cannot do what the settings ask for.
func (k *catalog) checkServer(m capture.Mode) error {
	switch major := k.server.major; {
	case major < 13:
		return keyError(hostname, "the connector needs PostgreSQL 13 or later, and the server has version %d", major)
	case major < 16 && k.server.standby && m.Streams:
		return keyError(hostname, "the server is a standby, and only those of PostgreSQL 16 or later can send changes; name the primary")
	case k.server.standby && slotFailover.Get(k.c):
		return keyError(slotFailover, "the server is a standby, and slot.failover needs the primary")
	case major < 17 && slotFailover.Get(k.c):
		return keyError(slotFailover, "slot.failover needs PostgreSQL 17 or later, and the server has version %d", major)
	case major < 16 && slotParams.Get(k.c) == "origin=none":
		return keyError(slotParams, "slot.stream.params needs PostgreSQL 16 or later, and the server has version %d", major)
	}
	var level string
	if err := k.db.QueryRow(k.ctx, "SHOW wal_level").Scan(&level); err != nil || level == "logical" || !m.Streams {
		return err
	}
	return keyError(hostname, "wal_level is %s, and must be logical. Run this, and restart the server:\nALTER SYSTEM SET wal_level = logical;", level)
}

// probe finds all that would keep a task from running, or would harm the database. It changes nothing. SQL that is missing follows an
// error's sentence, on lines of its own.
func probe(ctx context.Context, c connect.Config) (all []connect.KeyError) {
	note := func(err error) { all = append(all, capture.KeyErrors(hostname, err)...) }
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	k, err := dial(ctx, c)
	if err != nil {
		note(err)
		return all
	}
	defer k.close()
	m := modeOf(c)
	note(k.checkServer(m))
	if m.Streams {
		note(checkReplication(ctx, c))
	}
	s, err := k.survey()
	if err != nil {
		note(err)
		return all
	}
	for _, expression := range s.tables.unmatched(requiredTables.Get(c)) {
		if s.tables.matchesPartitions(expression) {
			note(keyError(requiredTables, onlyPartitions, expression))
		} else {
			note(keyError(requiredTables, "no table to capture matches %s in the database %s", expression, database.Get(c)))
		}
	}
	if shared := s.withTopics(c).sharingTopics(); len(shared) > 0 && requiredTables.Get(c) != "" { // a file of Debezium runs, with a finding
		note(keyError(requiredTables, capture.SharedTopics, shared))
	}
	if m.Copies && initialStatements.Get(c) == "" { // these may change the role
		note(s.checkReading(c))
	}
	all = append(all, capture.KeyErrors(hostname, k.checkHiding(s)...)...)
	note(k.checkTypes(s))
	note(k.checkIntervals(s))
	if m.Streams {
		for _, err := range s.checkStreaming(c) {
			note(err)
		}
	}
	return all
}

func checkReplication(ctx context.Context, c connect.Config) error {
	conn, _, err := dialLog(ctx, c)
	if sqlState(err) == noPrivilege {
		return keyError(user, "the user %s may not read the log. Run:\nALTER ROLE %s REPLICATION;", user.Get(c), quote(user.Get(c)))
	} else if err == nil {
		hangUp(conn)
	}
	return err
}

func (s serverInfo) checkReading(c connect.Config) error {
	tables, err := s.tables.toCopy(c)
	if tables = tables.where(func(t *listedTable) bool { return !t.readable || t.restricted }); len(tables) == 0 {
		return err
	}
	role, sql := quote(user.Get(c)), ""
	closed := tables.where(func(t *listedTable) bool { return !t.readable })
	for i, t := range closed {
		if i == 0 || closed[i-1].schema != t.schema {
			sql += "\nGRANT USAGE ON SCHEMA " + quote(t.schema) + " TO " + role + ";"
		}
	}
	sql += closed.sql("GRANT SELECT ON %s TO %s", role)
	if slices.ContainsFunc(tables, func(t *listedTable) bool { return t.restricted }) {
		sql += "\nALTER ROLE " + role + " BYPASSRLS;"
	}
	return keyError(user, "the user %s may not read all rows of %s. Run:%s", user.Get(c), tables, sql)
}

func (s serverInfo) checkStreaming(c connect.Config) (all []error) {
	if s.slot == nil && !s.slotFree {
		all = append(all, keyError(slotName, "the server has no free replication slot; raise max_replication_slots"))
	}
	if tables := s.withTopics(c).copyable().deferrable(); len(tables) > 0 {
		all = append(all, keyError(publicationName, "the connector cannot capture "+deferrableKeys, tables))
	}
	plan, err := planSetup(c, s.server, s.publication, s.tables, nil)
	if err != nil {
		return append(all, err)
	}
	if len(plan.unfit) > 0 {
		all = append(all, unfitError(plan.unfit, "Leave them out of table.include.list"))
		tables := s.tables.byOID()
		for _, t := range plan.unfit { // the rest is planned as if that SQL had run
			tables[t.oid].identity = "FULL"
		}
		first := plan.unfit.sql(identityFull)
		plan, _ = planSetup(c, s.server, s.publication, s.tables, nil)
		plan.sql = first + plan.sql // it must be safe to run without the SQL of the other error
	}
	all = append(all, plan.hindered.refusals(c)...)
	if len(plan.conflicting) > 0 {
		all = append(all, keyError(identities, notAutoset, plan.conflicting))
	}
	allowed := s.publication == nil && s.mayCreate && !plan.allTables || s.publication != nil && s.publication.owned || !plan.publishes
	foreign := slices.ContainsFunc(plan.touched, func(t *listedTable) bool { return !t.owned })
	if s.server.standby && plan.sql != "" {
		all = append(all, keyError(publicationName, "the server is a standby, so the connector cannot prepare the publication. "+
			"Run on the primary:%s", plan.sql))
	} else if (foreign || !allowed) && !s.superuser && initialStatements.Get(c) == "" {
		all = append(all, keyError(publicationName, "the user %s may not prepare the publication. Run:%s", user.Get(c), plan.sql))
	}
	all = append(all, s.checkRequired(c)...)
	if roots := s.mutePartitioned(c); len(roots) > 0 {
		sql := ""
		if s.publication != nil {
			sql = ", and run:\nALTER PUBLICATION " + quote(publicationName.Get(c)) + " SET (publish_via_partition_root = true);"
		}
		all = append(all, keyError(viaRoot, "the changes of %s come under the names of the partitions, and none of these is captured. "+
			"Add them to table.include.list, or set publish.via.partition.root=true%s", roots, sql))
	}
	return all
}

// checkRequired refuses each expression of table.required.list for whose tables the log will have no changes.
func (s serverInfo) checkRequired(c connect.Config) (all []error) {
	mode, required := publicationMode.Get(c), requiredTables.Get(c)
	adds := mode == "filtered" || mode == "all_tables" && s.publication == nil || s.publication != nil && s.publication.allTables
	above := map[uint32]bool{} // has a published partition
	for _, t := range s.tables.where(func(t *listedTable) bool { return t.published }) {
		for _, oid := range t.ancestors {
			above[oid] = true
		}
	}
	lastReceived := s.tables.where(func(t *listedTable) bool { // a table without partitions may be in the publication, and not published
		return t.published || t.member || above[t.oid] || t.logged && (adds && !t.excepted || t.addedBy != 0)
	})
	for _, expression := range lastReceived.unmatched(required) {
		mute, _ := s.tables.matching(expression) // unmatched has run it
		switch logged := mute.where(func(t *listedTable) bool { return t.logged }); {
		case len(mute) == 0: // probe reports it
		case len(logged) == 0:
			all = append(all, keyError(requiredTables, "the log has no changes of unlogged tables: %s", mute))
		case slices.ContainsFunc(logged, func(t *listedTable) bool { return t.excepted }):
			all = append(all, keyError(requiredTables, exceptedTables, publicationName.Get(c), logged))
		case s.publication != nil: // no_tables creates an empty one on purpose
			identities, additions := s.tables.sqlToPublish(logged, publicationName.Get(c), s.publication.generated)
			all = append(all, s.tables.conflicts(logged, s.publication.generated).refusals(c)...)
			all = append(all, keyError(requiredTables, "the publication %s lacks %s, and publication.autocreate.mode is not filtered. Run:%s",
				publicationName.Get(c), logged, identities+additions))
		}
	}
	return all
}

// viaRoot reports whether the changes of partitions will come under the name of a published ancestor.
func (s serverInfo) viaRoot(c connect.Config) bool {
	return s.publication == nil && viaRoot.Get(c) || s.publication != nil && s.publication.viaRoot
}

// withTopics returns the tables without the partitions whose rows will go to the topic of an ancestor, once that is published.
func (s serverInfo) withTopics(c connect.Config) listing {
	if !modeOf(c).Streams || !s.viaRoot(c) {
		return s.tables
	}
	captured := s.tables.where(func(t *listedTable) bool { return t.captured && t.logged }).byOID()
	return s.tables.where(func(t *listedTable) bool { return !t.below(captured) })
}

// mutePartitioned returns the captured tables that have partitions, and of whose changes none would give a record.
func (s serverInfo) mutePartitioned(c connect.Config) listing {
	if s.viaRoot(c) {
		return nil
	}
	return s.tables.where(func(root *listedTable) bool {
		if !root.captured || !root.partitioned {
			return false
		}
		parts := s.tables.where(func(t *listedTable) bool { return slices.Contains(t.ancestors, root.oid) })
		return len(parts) > 0 && !slices.ContainsFunc(parts, func(t *listedTable) bool { return t.captured })
	})
}
