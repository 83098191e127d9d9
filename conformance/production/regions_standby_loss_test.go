package production

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// standbyLoss follows "Unplanned failover" and "When a cluster returns damaged" of docs/move/standby.md.
type standbyLoss struct {
	*standbyPair
	*disaster
	stopInserts func()
}

func TestUnplannedFailoversToAStandby(t *testing.T) {
	pair := startStandbyPair(t)
	if pair == nil {
		return
	}
	// The lost workers may have advanced the replication slot beyond the offsets that the standby has.
	pair.east.run("admin", "connect set shop.db snapshot.mode=when_needed")
	l := &standbyLoss{standbyPair: pair, disaster: newDisaster(pair.east, pair.west, sameOffsets)}
	for _, loseAndRebuild := range []func(){l.returnIntact, l.returnEmpty, l.returnRestored} {
		loseAndRebuild()
		l.announce("east is the standby")
		awaitStandby(l.east, l.west)
		l.east.launch("registry")
		l.run("link verify west -b $EAST")
		l.failBack(func() { l.switchOver("Failback", l.west, l.east) })
	}
	l.finish()
	l.pipeline.stopJoin()
	l.clients.stopCounter()
}

// returnIntact brings east back after the failover, with records that the standby never got.
func (l *standbyLoss) returnIntact() {
	l.announce("east is lost, and returns intact")
	l.cutOffEast()
	l.loseEast()
	if _, err := l.try("link status east -b $WEST"); err == nil {
		l.t.Error("the standby is ready without its source")
	}
	l.failOver()

	l.reconnect()
	l.east.restartNodes()
	l.east.awaitEmptyGroups()
	l.payments.checkStranded(l.east, discarded)
	lines := l.commands("Unplanned failover", 3)
	cut := l.plannedCut(lines[1])
	if _, err := l.try(lines[2]); err == nil {
		l.t.Fatal("records were deleted without --cut")
	}
	if out, err := l.try("link verify east -b $WEST"); err == nil || !strings.Contains(out, paymentsTopic) {
		l.t.Errorf("verify does not report the records of %s", paymentsTopic)
	}
	l.run(lines[2], "--cut", cut)
	l.restartPurgedCopies()
}

var purgedCopy = regexp.MustCompile(`stop: (shop-streams\S+(?:-repartition|-topic)): the copy lacks the first`)

// restartPurgedCopies follows the advice of `link status` for the repartition topics that east has purged after the link's last fetch.
func (l *standbyLoss) restartPurgedCopies() {
	l.east.await("east is ready", func() error {
		out, err := l.east.try("admin", "link status west")
		for _, match := range purgedCopy.FindAllStringSubmatch(out, -1) {
			l.run("link restart west --yes -b $EAST", match[1])
		}
		return err
	})
}

func (l *standbyLoss) returnEmpty() {
	l.announce("east is lost, and returns empty")
	l.cutOffEast()
	l.pipeline.awaitSlotAdvance()
	l.loseEast()
	l.returnDamaged(l.east.provision)
	l.linkEast()
}

func (l *standbyLoss) returnRestored() {
	l.announce("east is lost, and is restored from a backup")
	l.backUp()
	l.cutOffEast()
	l.loseEast()
	var restored []string
	l.returnDamaged(func() {
		own := l.east.topics()
		l.run("backup restore --yes -b $EAST")
		restored = slices.DeleteFunc(l.east.topics(), func(topic string) bool { return topic == "audit" || slices.Contains(own, topic) })
		if len(l.payments.read(l.east)) == 0 || l.checkAuditor(l.east) == nil {
			l.t.Fatal("east does not have the records and the outdated ACLs of the backup")
		}
	})
	l.run("topic delete --yes -b $EAST", restored...)
	l.linkEast()
}

func (l *standbyLoss) cutOffEast() {
	l.stopInserts = l.pipeline.insertItems()
	awaitStandby(l.west, l.east)
	l.cutOff()
}

func (l *standbyLoss) loseEast() { l.loseHome(l.clients.stopCounter, l.pipeline.stopJoin) }

// returnDamaged brings east back with its cluster id before the failover, while the standby still takes it for the active cluster.
func (l *standbyLoss) returnDamaged(fill func()) {
	rules := l.west.rules()
	l.reconnect()
	l.east.startEmpty()
	fill()
	for range 3 { // each status makes the link synchronize
		l.west.await("the standby names the damage", func() error {
			out, err := l.try("link status east -b $WEST")
			if err == nil {
				l.t.Fatal("the standby of a damaged cluster is ready")
			}
			if !strings.Contains(out, "has none of the copied topics") {
				return errors.New(out)
			}
			return nil
		})
	}
	l.west.requireRules(rules)
	l.failOver()
	l.payments.discardStranded()
}

func (l *standbyLoss) linkEast() {
	l.run("link create west --from $WEST --standby -b $EAST", linkFlags...)
}

func (l *standbyLoss) failOver() {
	promotion := l.run(l.commands("Unplanned failover", 3)[0])
	l.resume()
	l.launchClients(l.west)
	if strings.Contains(promotion, "source connector shop.db") {
		l.west.retry("admin", "capture copy items makers")
		l.run("link alter east --unset link.connectors.ahead -b $WEST")
	}
	l.stopInserts()
	l.pipeline.checkSinks()
	l.pipeline.rewriteInsertedItems()
	l.work(l.west)
}

// firstInsertedItem is above the ids that changeRows uses.
const firstInsertedItem = 1000

// insertItems keeps the pipeline busy with rows that are written once, so that no later change hides the loss of one.
func (p *pipeline) insertItems() (stop func()) {
	db := must(pgx.Connect(p.t.Context(), p.db.Config().ConnString()))
	p.t.Cleanup(func() { db.Close(context.Background()) })
	return repeat(p.t, 500*time.Millisecond, func(context.Context) {
		_, err := db.Exec(context.Background(),
			"INSERT INTO items SELECT n, 'new', n % 5, "+typedValues+" FROM (SELECT greatest($1, max(id) + 1) n FROM items) s", firstInsertedItem)
		if err != nil {
			p.t.Error(err)
		}
	})
}

// rewriteInsertedItems makes the join process those rows again, because an unplanned failover may lose its last output.
func (p *pipeline) rewriteInsertedItems() {
	must(p.db.Exec(p.t.Context(), "UPDATE items SET name = 'rewritten' WHERE name = 'new'"))
}

// awaitSlotAdvance returns when the connector has let the database discard changes that were made after the call.
func (p *pipeline) awaitSlotAdvance() {
	var now string
	require(p.t, p.db.QueryRow(p.ctx, "SELECT pg_current_wal_lsn()::text").Scan(&now))
	p.await("the replication slot advances", func() error {
		var advanced bool
		err := p.db.QueryRow(p.ctx, "SELECT confirmed_flush_lsn > $1::text::pg_lsn FROM pg_replication_slots", now).Scan(&advanced)
		if err == nil && !advanced {
			return fmt.Errorf("it is not past %s", now)
		}
		return err
	})
}
