package production

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// whileDown waits until the cluster has noticed that a node is down, and works without it.
func (r *rehearsal) whileDown(down *member) {
	other := r.nodes[down.id%len(r.nodes)]
	r.pipeline.changeRows(r.random)
	r.await(down.name+" is fenced", func() error {
		out, err := r.try("admin", "cluster info -b", other.clients)
		if strings.Contains(out, down.clients) {
			return errors.New(out)
		}
		return err
	})
	r.canary.check()
}

func killNode(r *rehearsal) {
	m := pick(r, r.nodes)
	m.Kill()
	r.whileDown(m)
	m.start()
}

func pauseNode(r *rehearsal) {
	m := pick(r, r.nodes)
	require(r.t, m.Signal(syscall.SIGSTOP))
	r.whileDown(m)
	require(r.t, m.Signal(syscall.SIGCONT))
}

// degradeNode cuts a node off from the others, while its clients still reach it.
func degradeNode(r *rehearsal) {
	m := pick(r, r.nodes)
	heal := network.Cut(apart.Hosts{m.host}, r.hosts, apart.All)
	r.whileDown(m)
	recovered := r.limitServiceOutage()
	r.checkPipeline()
	recovered()
	heal()
}

func killAllNodes(r *rehearsal) {
	for _, m := range r.nodes {
		m.Kill()
	}
	r.pipeline.changeRows(r.random)
	for _, m := range r.nodes {
		m.start()
	}
}

// suspendAll fires the timers of hourly work, such as the rotation of Connect's session key, and ends every session.
func suspendAll(r *rehearsal) {
	r.pipeline.changeRows(r.random)
	r.clock.suspend(9 * time.Hour)
}

// killServices kills all at once. One after the other, a second instance would be hit while it waits for the first.
func killServices(r *rehearsal) {
	for _, d := range r.services {
		d.Kill()
	}
	r.pipeline.changeRows(r.random)
	for _, d := range r.services {
		d.start()
	}
	r.awaitServices()
}

func replaceDisk(r *rehearsal) {
	m := pick(r, r.nodes)
	m.Kill()
	m.replaceDisk()
	r.pipeline.changeRows(r.random)
	m.start()
}

func restoreDisk(r *rehearsal) {
	m := pick(r, r.nodes)
	snapshot := m.logDir + ".snapshot"
	m.Kill() // a snapshot of a running node has the state of a crash
	require(r.t, exec.Command("cp", "-a", m.logDir, snapshot).Run())
	m.start()
	r.workAndCheck()
	m.stop()
	require(r.t, os.RemoveAll(m.logDir))
	require(r.t, os.Rename(snapshot, m.logDir))
	m.start()
}

func recopy(r *rehearsal) {
	r.run("admin", "cluster recopy --yes", pick(r, []string{ordersTopic, cardsTopic}), "0", "--node", fmt.Sprint(pick(r, r.nodes).id))
}

// awaitRestorePoint returns the time of an exact restore point that has everything written so far.
func (r *rehearsal) awaitRestorePoint() string {
	var latest format.Header
	read := func() error {
		backup, err := format.Open(r.t.Context(), must(store.Open(r.path("backup"))))
		if err == nil && len(backup.Points) > 0 {
			latest, err = backup.Header(r.t.Context(), backup.Points[len(backup.Points)-1].Number)
		}
		return err
	}
	r.await("the backup exists", read)
	begun := latest.Number + 1 // it may have begun before the last write
	r.await("the backup writes an exact restore point", func() error {
		if err := read(); err != nil || latest.LastExact > begun {
			return err
		}
		return fmt.Errorf("the latest is %+v", latest)
	})
	r.run("admin", "backup show")
	return r.clock.now().UTC().Format(time.RFC3339Nano)
}

// finishRestore takes back the extension of the retention, which exceeds the team's policy.
func (r *rehearsal) finishRestore(topic string) {
	r.topics[topic].restored()
	r.run("admin", "config set topic", topic, fmt.Sprint("retention.ms=", retention.Milliseconds()))
}

func undelete(r *rehearsal) {
	topic := pick(r, []string{ordersTopic, cardsTopic})
	r.awaitRestorePoint()
	r.run("admin", "topic delete --yes", topic)
	r.run("admin", "topic undelete", topic)
	r.finishRestore(topic)
}

func undoRelease(r *rehearsal) {
	before := r.awaitRestorePoint()
	r.run(shopUser, "consume --registry off --count 1", ordersTopic, "--group", billingGroup)
	r.pipe("garbage", r.payUser, "produce --registry off", cardsTopic)
	r.awaitRestorePoint()
	r.run("admin", "topic delete --yes", cardsTopic)
	r.run("admin", "backup restore", cardsTopic, "--groups", billingGroup, "--at", before)
	r.finishRestore(cardsTopic)
}

func (r *rehearsal) startSecondCluster() *site {
	second := newSite(r.t, r.binary, r.secrets)
	second.clock = r.clock
	second.startNodes()
	return second
}

// inSecondCluster runs a drill in an empty cluster. The teams stay in the first one.
func (r *rehearsal) inSecondCluster(drill func(*site)) {
	second := r.startSecondCluster()
	drill(second)
	for _, m := range second.nodes {
		m.Kill()
	}
}

func restoreCluster(r *rehearsal) {
	r.awaitRestorePoint()
	r.inSecondCluster(func(second *site) {
		second.run("admin", "backup restore --from", r.path("backup"))
		r.compareRecords(second, shopUser) // with a restored password and restored ACLs
	})
}

func promoteLink(r *rehearsal) {
	r.inSecondCluster(func(second *site) {
		replaceFile(r.t, second.path("source.properties"), r.connection("", "backup"))
		second.run("admin", "link create first --config source.properties", "--from", strings.Join(r.brokers(), ","),
			"--topics", ordersTopic+"|"+cardsTopic, "--groups", billingGroup)
		r.work()
		second.run("admin", "link promote first --all --yes")
		r.compareRecords(second, "admin")
	})
}
