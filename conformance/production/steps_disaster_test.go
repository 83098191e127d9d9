package production

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// These procedures give up records. Each has a topic of its own, so the teams and the canary must still lose nothing.

// victim is a topic of one partition, with a segment for each record.
type victim struct {
	r    *rehearsal
	name string
}

const tieredAtOnce = " -c remote.storage.enable=true -c local.retention.ms=1"

func (r *rehearsal) newVictim(name, flags string) victim {
	v := victim{r, fmt.Sprint(name, "-", r.day)}
	r.run("admin", "topic create -c segment.ms=1 "+flags, v.name)
	return v
}

func (v victim) write(values ...string) {
	for _, value := range values {
		v.r.pipe(value, "admin", "produce --registry off", v.name)
	}
}

// expect takes all records, as OFFSET=VALUE. It waits only while the topic cannot be read.
func (v victim) expect(want string, flags ...string) {
	v.r.t.Helper()
	var got string
	v.r.await(v.name+" can be read", func() (err error) {
		got, err = v.r.try("admin", "consume --registry off "+v.name, append(flags, "--format", "%o=%v ")...)
		return err
	})
	if strings.TrimSpace(got) != want {
		v.r.t.Fatalf("%s has %q; want %q", v.name, got, want)
	}
}

func (v victim) delete() { v.r.run("admin", "topic delete --yes", v.name) }

func (v victim) segment(m *member, offset int) string {
	return fmt.Sprintf("%s/%s-0/%020d.log", m.logDir, v.name, offset)
}

// awaitObject returns the object with a record, when the replicas no longer have that record.
func (v victim) awaitObject(offset int, replicas ...*member) string {
	var objects []string
	v.r.await(v.name+" is tiered", func() error {
		objects = must(filepath.Glob(v.r.path(fmt.Sprintf("tier/*/%s-*/0/%020d.*.log", v.name, offset))))
		for _, m := range replicas {
			if _, err := os.Stat(v.segment(m, offset)); err == nil || len(objects) != 1 {
				return fmt.Errorf("%s still needs offset %d, whose objects are %q", m.name, offset, objects)
			}
		}
		return nil
	})
	return objects[0]
}

// awaitReport waits until doctor names the topic in a finding.
func (v victim) awaitReport(code string) {
	v.r.expectFinding(code, "topic/"+v.name)
	v.r.await("doctor reports "+code, func() error {
		out, _ := v.r.try("admin", "doctor --output json") // it fails because of the finding
		for line := range strings.Lines(out) {
			if strings.Contains(line, `"`+code+`"`) && strings.Contains(line, v.name) {
				return nil
			}
		}
		return errors.New(out)
	})
}

func (r *rehearsal) requireText(output, want string) {
	r.t.Helper()
	if !strings.Contains(output, want) {
		r.t.Fatalf("the output lacks %q:\n%s", want, output)
	}
}

func acceptLoss(r *rehearsal) {
	m := pick(r, r.nodes)
	v := r.newVictim("only-replica", fmt.Sprint("-c min.insync.replicas=1 --assignment ", m.id))
	v.write("a", "b", "c")
	r.awaitRestorePoint()
	m.stop()
	require(r.t, os.Remove(v.segment(m, 1)))
	m.start()
	m.await(m.probe)
	v.awaitReport("replica.damaged")
	r.expectFinding("disk.damage_found", fmt.Sprint("node/", m.id))
	m.stop()
	r.requireText(r.succeed(r.execute("", m.env, "log", "accept-loss", "--config", "server.properties", v.name+"-0")), "Lost: offset")
	m.start()
	m.await(m.probe)
	v.write("d")
	v.expect("0=a 2=c 3=d")
	v.delete()
}

// electUnclean loses the disk of an added broker, which is the last in-sync replica of one topic, and the only replica of a tiered one.
// In the end that broker is lost too, and is decommissioned while it is dead.
func electUnclean(r *rehearsal) {
	lost, behind := r.addBroker(), pick(r, r.nodes)
	plain := r.newVictim("last-in-sync", fmt.Sprintf("-c min.insync.replicas=1 --assignment %d:%d", lost.id, behind.id))
	tiered := r.newVictim("all-disks", fmt.Sprint("-c min.insync.replicas=1 --assignment ", lost.id, tieredAtOnce))
	plain.write("a")
	tiered.write("a")
	tiered.awaitObject(0, lost)
	behind.stop()
	plain.write("lost")
	lost.stop()
	require(r.t, os.RemoveAll(lost.logDir))
	behind.start()
	lost.start()
	behind.await(behind.probe)
	lost.await(lost.probe)
	for _, v := range []victim{plain, tiered} {
		v.awaitReport("partition.no_leader")
		r.expectFinding("partition.unclean_election", "topic/"+v.name)
		r.retry("admin", "kafka-leader-election --election-type unclean --partition 0 --topic", v.name, "--bootstrap-server", behind.clients)
		v.write("b")
		v.expect("0=a 1=b")
	}
	tiered.delete()
	r.awaitInSync()
	lost.stop()
	r.run("admin", fmt.Sprint("cluster drain ", lost.id))
	r.unregister(lost)
	plain.expect("0=a 1=b")
	plain.delete()
}

// loseQuorum loses no record, because the survivor is an in-sync replica of every partition.
func loseQuorum(r *rehearsal) {
	r.awaitInSync()
	survivor := r.random.IntN(len(r.nodes))
	lost := slices.Delete(slices.Clone(r.nodes), survivor, survivor+1)
	for _, m := range lost {
		m.Kill()
	}
	r.pipeline.changeRows(r.random)
	for _, m := range lost {
		m.replaceDisk()
		m.start()
		m.await(m.probe)
	}
}

// loseObjects skips one hole, and fills another.
func loseObjects(r *rehearsal) {
	v := r.newVictim("holes", "--partitions 1 -c remote.storage.enable=true")
	v.write("a", "b", "c", "d")
	// The backup must read the local segments. A read from the store would leave the objects in the leader's cache.
	r.awaitRestorePoint()
	r.run("admin", "config set topic", v.name, "local.retention.ms=1")
	gone, misplaced := v.awaitObject(1, r.nodes...), v.awaitObject(2, r.nodes...)
	require(r.t, os.Remove(gone))
	require(r.t, os.Rename(misplaced, r.path("misplaced")))
	if out, err := r.try("admin", "consume --registry off", v.name); err == nil {
		r.t.Fatalf("a consumer has skipped the hole silently:\n%s", out)
	}
	v.awaitReport("tier.hole")
	v.expect("3=d", "--from", "3")
	require(r.t, os.Rename(r.path("misplaced"), misplaced))
	replaceFile(r.t, r.path("hole.json"), fmt.Sprintf(`{"version":1,"partitions":[{"topic":%q,"partition":0,"offset":2}]}`, v.name))
	r.run("admin", "kafka-delete-records --offset-json-file hole.json --bootstrap-server", r.nodes[0].clients)
	suspendAll(r) // the leader looks for the object only once a minute
	v.expect("2=c 3=d")
	r.awaitExpectedFindingsClear()
	v.delete()
}

// damageBackup restores around the damage in both ways, and then has the running backup repair it.
func damageBackup(r *rehearsal) {
	r.expectFinding("backup.damaged", "backup")
	backup, v := r.instances("backup")[0], r.newVictim("backed-up", "--partitions 1")
	restore := func(prefix, want string, flags ...string) string {
		out := r.run("admin", "backup restore --yes "+v.name+" --prefix "+prefix, flags...)
		restored := victim{r, prefix + v.name}
		restored.expect(want)
		restored.delete()
		return out
	}
	packs := func() []string { return must(filepath.Glob(r.path("backup/packs/*"))) }
	v.write("a")
	before := r.awaitRestorePoint()
	backup.stop()
	intact := packs()
	v.write("b")
	r.run("backup", "backup run --once")
	for _, pack := range packs() {
		if !slices.Contains(intact, pack) {
			replaceFile(r.t, pack, strings.Repeat("X", int(must(os.Stat(pack)).Size())))
		}
	}
	_, err := r.try("admin", "backup verify --read-data 100%")
	r.requireText(fmt.Sprint(err), "fault:")
	restore("earlier.", "0=a", "--at", before)
	r.requireText(restore("rescued.", "0=a", "--skip-damaged"), "missing:")
	backup.start()
	r.awaitRestorePoint()
	r.retry("admin", "backup status")
	restore("repaired.", "0=a 1=b")
	v.delete()
}
